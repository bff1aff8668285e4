use super::*;
use proptest::prelude::*;

#[test]
fn what_explains_a_failure_stays() {
    for message in [
        "RuntimeError: signing key has expired",
        "psycopg2.OperationalError: password authentication failed for user \"shop\"",
        "connect ECONNREFUSED 10.0.3.7:5432",
        "ORA-00942: table or view does not exist; SQLSTATE[42S02], E11000, ERR_TLS_CERT_ALTNAME_INVALID",
        "org.postgresql.util.PSQLException: timed out after 30000ms at 2026-11-22 20:15:03",
        "HTTPSConnectionPool(host='bank', port=443): Read timed out. (read timeout=0.5)",
        "invalid token: expired, Bearer token missing, Unexpected token '<'",
        "read tcp: i/o timeout in /app/src/orders.py",
        "データベースに接続できません",
        "failed to delete item from cart: can't reach inventory: connection refused",
        "failed to read secret: permission denied",
        "ValidationError: password: must not be blank",
        "failed to create session: EOF",
        "failed to refresh token: 503 Service Unavailable",
        "hash password: bcrypt: too long",
        "Invalid params: the page is missing",
        "KeyError: 'currency'",
        "code = Unavailable desc = \"dial tcp 10.0.0.3:50051: connection refused\"",
        "503 Service Unavailable: \"upstream connect error before headers\"",
        "Unique constraint failed on the fields: (`email`)",
        "unsupported operand type(s) for +: 'int' and 'NoneType'",
        "key not found: \"STRIPE_URL\"",
        "get secret: AccessDeniedException: not authorized",
        "read cookie: http: named cookie not present",
        "get session: i/o timeout, token: x509: expired, token: JWT expired",
        r#"{"password":["is too short (minimum is 6 characters)"]}"#,
        "ValidationError: {'email': ['Not a valid email address.']}",
        "insert into `users` (`email`) values (?) - Column 'email' cannot be null",
        "AttributeError: 'NoneType' object has no attribute 'price'",
        "TypeError: Cannot read properties of undefined (reading 'price')",
        "Client error '401 Unauthorized' for url 'https://bank/pay'",
        r#"{"error":"Not Found","code":"NO_ORDER"}"#,
        r#""email" must be a valid email"#,
        "connect to [fd00::7]:5432 or [::1]:5432 failed",
    ] {
        assert_eq!(redact(message), message);
    }
}

#[test]
fn secrets_go_and_a_second_pass_changes_nothing() {
    for (message, expected) in [
        ("cannot reach postgres://shop:p(a,s/s@db:5432/shop?ssl=1.", "cannot reach postgres://db:5432/shop."),
        ("Get \"https://api.example.com/users/4711?key=abc\": EOF", "Get \"https://api.example.com/users/{id}\": EOF"),
        ("dial shop:hunter2@tcp(db)", "dial {id}(db)"),
        ("jörg.b@example.com exists, as does a%40example.org.", "{id} exists, as does {id}."),
        ("Key (email)=(jörg.b@example.com) already exists.", "Key (email)=(?) already exists."),
        ("Server=db;Password=hun;ter failed", "Server=db;Password={secret} failed"),
        (r#"{"password": "two \" words", "api_key":"x","n":1}"#, r#"{"password": {secret}, "api_key":{secret},"n":1}"#),
        (r#"{\"secret\":\"two words\"}"#, r#"{\"secret\":{secret}}"#),
        ("Authorization: Bearer abcdef was refused", "Authorization: {secret} was refused"),
        ("sent Basic YTpi, token=abc and Cookie: a=1; b=2", "sent Basic {secret}, token={secret} and Cookie: {secret}"),
        ("jwt eyJhbGciOiJIUzI1NiJ9.e30.abc is bad", "jwt {id} is bad"),
        ("x7Kp2Qw9Lm4Zt8Rb or qJ8lrXUt/K7MzQNG/bPxRfiCY0w", "{id} or {id}"),
        ("order 550e8400-e29b-41d4-a716-446655440000 of 203.0.113.9", "order {id} of {id}"),
        ("card 4111 1111 1111 1111 declined, call +49 30 1234567", "card {id} declined, call {id}"),
        ("postgres://app:Summer@home/24@db/shop", "postgres://db/shop"),
        ("Authorization: ApiKey hunter2 failed", "Authorization: {secret} failed"),
        ("password_confirmation=a password1=b", "password_confirmation={secret} password1={secret}"),
        ("mysql --password hunter2; curl -u ann:abc", "mysql --password {secret}; curl -u {secret}"),
        ("<password>hunter2</password>", "<password>{secret}"),
        ("\u{1b}[1mpassword\u{1b}[0;31m=hunter2", "password={secret}"),
        ("sean.o'brien@example.com, 'ann\\u0040example.com'", "{id}, '{id}'"),
        ("/s?q=a b&code=abc", "/s b"),
        ("SELECT \"a\" FROM b WHERE c=\"Paris\"", "SELECT \"a\" FROM b WHERE c=?"),
        ("Traceback (most recent call last):\n  File \"a.py\"\n    sign()\nKeyError: 'a'\n", "KeyError: 'a'"),
        ("in search?q=private", "in search"),
        ("SELECT * FROM users WHERE name = 'Ann' failed", "SELECT * FROM users WHERE name = ? failed"),
        ("bad key -----BEGIN PRIVATE KEY-----\nabc", "bad key {secret}"),
        ("AccountName=a;AccountKey=abc==;auth=x", "AccountName=a;AccountKey={secret};auth={secret}"),
        ("password: letmein not accepted", "password: {secret} not accepted"),
        ("mysql -pletmein shop", "mysql -p{secret} shop"),
        ("['pg', '--password', 'letmein']", "['pg', '--password', {secret}]"),
        ("{'password': ['correct horse battery']}", "{'password': [{secret}]}"),
        ("No: a in /b.php\nStack trace:\n#0 /c.php: login('ann', 'letmein')", "No: a in /b.php"),
        ("password: letmein", "password: {secret}"),
        ("password: letmein was rejected", "password: {secret} was rejected"),
        ("limit for 2001:db8:85a3::8a2e:370:7334 and [2a00:1450::]:80", "limit for {id} and [{id}]:80"),
        (" two\r\n\tlines\u{202e}\0", "two lines"),
    ] {
        assert_eq!([redact(message), redact(expected)], [expected; 2]);
    }
}

#[test]
fn the_input_that_libraries_repeat_goes() {
    for (message, expected) in [
        (
            "violates not-null constraint\nDETAIL:  Failing row contains (81, Ann (Lee), null).",
            "violates not-null constraint DETAIL: Failing row contains ?",
        ),
        (
            "unique constraint \"users_name\"\nDETAIL:  Key (lower(name))=(Ann :) Lee) already exists.",
            "unique constraint \"users_name\" DETAIL: Key (lower(name))=(?) already exists.",
        ),
        (
            "(1062, \"Duplicate entry 'O'Brien' for key 'users.name'\")",
            "(1062, \"Duplicate entry ? for key 'users.name'\")",
        ),
        ("E11000 index: name_1 dup key: { name: \"ann\" }", "E11000 index: name_1 dup key: ?"),
        ("Deadlock (SQL: update users set name = Ann where id = 81)", "Deadlock (SQL: update users set ?"),
        ("insert into \"users\" values ($1)\nparams: Ann,secret", "insert into \"users\" values ($1) params: ?"),
        ("insert into `u` values ('it''s', 'ann') - no room", "insert into `u` values (?, ?) - no room"),
        ("for type uuid: \"ann\"\nLINE 1: ...nn')\nHINT: check it", "for type uuid: ? LINE 1: ? HINT: check it"),
        ("too short [input_value={'a': 'b]'}, input_type=dict]", "too short [input_value=?, input_type=dict]"),
        (
            "on field 'password': rejected value [a] b]; codes [Size]",
            "on field 'password': rejected value [?]; codes [Size]",
        ),
        ("ValueError: 'hunter' is too short", "ValueError: ? is too short"),
        ("['“ann” is not a valid UUID.']", "['? is not a valid UUID.']"),
        ("invalid literal for int() with base 10: b'ann'", "invalid literal for int() with base 10: b?"),
        ("strconv.Atoi: parsing \"ann\": invalid syntax", "strconv.Atoi: parsing ?: invalid syntax"),
        ("Path `pin` (`1a`) is shorter", "Path `pin` (?) is shorter"),
        ("Unexpected token 'a', ...\"name\": ann}\" is not valid JSON", "Unexpected token 'a', ? is not valid JSON"),
        (r#"400: {"name":"ann","message":"too short"}"#, r#"400: {"name":?,"message":"too short"}"#),
        (r#"409: "{"error":"taken","name":"ann"}""#, r#"409: "{"error":"taken","name":?}""#),
        ("with params [\"ann\", 1]: SQLSTATE[23000]", "with params [?]: SQLSTATE[23000]"),
        ("INSERT INTO a VALUES (\"ann\", \"letmein\")", "INSERT INTO a VALUES (?, ?)"),
        ("no account for 'Ann Lee' in User(city='Paris')", "no account for ? in User(city=?)"),
        ("bad value 'ann\nCaused by: EOFException: closed", "bad value ? Caused by: EOFException: closed"),
    ] {
        assert_eq!([redact(message), redact(expected)], [expected; 2]);
    }
}

#[test]
fn a_stack_trace_gives_its_outermost_and_innermost_exceptions() {
    for trace in [
        "Outer: a\n\tat b.C(C.java:1)\nCaused by: Middle: m\n\t... 3 more\nCaused by: Inner: b\n\tat d.E(E.java:2)\n\
         \tSuppressed: Other\n\tCaused by: Another\n",
        "Outer: a\n    at f (a.js:1:1) {\n  [cause]: Inner: b\n      at g (b.js:1:1)\n}",
        "Outer: a\r\n ---> Middle: m\r\n ---> Inner: b\r\n   at C.D()\r\n   --- End of inner exception stack trace ---\r\n",
        "Traceback (most recent call last):\n  File \"a.py\"\n    f()\nInner: b\n\nThe above exception was the direct cause \
         of the following exception:\n\nTraceback (most recent call last):\n  File \"a.py\"\nOuter: a\n",
    ] {
        assert_eq!(innermost_cause(trace), Some("Inner: b"));
        assert_eq!(redact(trace), "Outer: a Caused by: Inner: b");
    }
    assert_eq!(innermost_cause("Error: a\n    at f (/app/a.js:1:2)"), None);
}

#[test]
fn a_long_message_keeps_its_start_and_its_end_but_no_value_from_between_them() {
    for filler in ["and so on ", "語", "x"] {
        let filler = filler.repeat(5000);
        let short = redact(&format!("a.b.PayError: no answer {filler} Connection refused"));
        assert!(short.starts_with("PayError: no answer") && short.ends_with("Connection refused"), "{short}");
        let short = redact(&format!("PayError: {filler}\nCaused by: Inner: first {filler} last"));
        assert!(short.starts_with("PayError") && short.contains("Inner: first") && short.ends_with("last"), "{short}");
        assert!(!redact(&format!("{filler} value '{filler} ann' is bad")).contains("ann"));
    }
}

#[test]
fn groups_differ_by_codes_but_not_by_ids() {
    for (one, other, is_same) in [
        ("failed with status code 401", "failed with status code 503", false),
        ("upstream: 502 Bad Gateway", "upstream: 504 Bad Gateway", false),
        ("[Errno 111] failed", "[Errno 113] failed", false),
        ("SQLSTATE[40P01]: failed", "SQLSTATE[42S02]: failed", false),
        ("failed: ORA-00942: no", "failed: ORA-00001: no", false),
        ("OperationalError: (1205, 'lock')", "OperationalError: (1213, 'lock')", false),
        ("returned HTTP/1.1 502", "returned HTTP/1.1 504", false),
        ("a status of 401", "a status of 503", false),
        ("Request failed (401)", "Request failed (503)", false),
        ("SQLSTATE[HY000] [2002] no", "SQLSTATE[HY000] [2006] no", false),
        ("IDX10223: no", "IDX10214: no", false),
        ("order ORD-1234: not found", "order ORD-1235: not found", true),
        ("timed out: 450 ms", "timed out: 1200 ms", true),
        ("pod api-7d9f8b6c5-xkzpq", "pod api-7d9f8b6c5-m2n4b", true),
        ("order 404 is late", "order {id} is late", true),
        ("order ORD-17 is late", "order ORD-18 is late", true),
        ("FutureTask@29735a1c rejected", "FutureTask@9459799 rejected", true),
        ("FutureTask@deadbeef at 0x7f3a", "FutureTask@{id} at 0x10", true),
        ("worker12 took 1.5ms at 10.0.0.1:80", "worker3 took 25.25ms at 10.0.7.12:81", true),
        ("timed out after 500 ms", "timed out after 30000 ms", true),
    ] {
        assert_eq!(error_group(one) == error_group(other), is_same, "{} and {}", error_group(one), error_group(other));
    }
}

proptest! {
    #![proptest_config(if std::env::var_os("EXHAUSTIVE").is_some() { ProptestConfig::default() } else { ProptestConfig::with_cases(32) })]
    #[test]
    fn any_text_becomes_a_short_line_that_a_second_pass_does_not_change(
        text in r#"(password|token|Bearer|select |from |value |SQL: |LINE 1: |\)=\(|Caused by: | … |\n\tat |://|2001:|[ -/:-@\\`“”a1Aé語\n]){0,600}"#
    ) {
        let redacted = redact(&text);
        prop_assert!(redacted.len() <= MESSAGE_BYTES_MAX && !redacted.contains(char::is_control));
        prop_assert!(error_group(&redacted).len() <= redacted.len());
        prop_assert_eq!(redact(&redacted), redacted);
    }
}
