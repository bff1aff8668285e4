use super::*;
use std::io::Write as _;
use std::time::Duration;

fn flags(given: &[(&'static str, &str)]) -> Flags {
    let mut flags = Flags::new();
    for (name, value) in given {
        flags.entry(name).or_default().push((*value).to_owned());
    }
    flags
}

fn file(text: &str) -> tempfile::NamedTempFile {
    let mut file = tempfile::NamedTempFile::new().unwrap();
    file.write_all(text.as_bytes()).unwrap();
    file
}

fn nothing(_: &str) -> Option<String> {
    None
}

/// The message with which the given flags are refused.
fn refusal(given: &[(&'static str, &str)]) -> String {
    Config::load(&flags(given), nothing, None).unwrap_err().to_string()
}

#[test]
fn defaults_start_a_node_untouched() {
    let config = Config::load(&Flags::new(), nothing, None).unwrap();
    assert_eq!(config, Config::default());
    assert_eq!(config.first_name(), "node-3600");
}

#[test]
fn flag_beats_environment_beats_file_beats_default() {
    let file = file("partitions = 2\nlateness = \"2h\"\nmax_future = \"2m\"\njoin = [\"a:1\", \"b:2\"]\n");
    let environment = |name: &str| match name {
        "HOURMARK_LATENESS" => Some("3h".to_owned()),
        "HOURMARK_MAX_FUTURE" => Some("3m".to_owned()),
        "HOURMARK_CACHE_BYTES" => Some(String::new()),
        _ => None,
    };
    let config = Config::load(&flags(&[("max_future", "off")]), environment, Some(file.path())).unwrap();
    assert_eq!(config.partitions, 2);
    assert_eq!(config.lateness, Duration::from_secs(3 * 3600));
    assert_eq!(config.max_future, None);
    assert_eq!(config.join, ["a:1", "b:2"]);
    assert_eq!(config.cache_bytes, Config::default().cache_bytes);
}

#[test]
fn a_list_takes_commas_and_repeated_flags_and_replaces_the_file() {
    let file = file("join = [\"old:1\"]");
    let given = flags(&[("join", "a:1,b:2"), ("join", "[::1]:3")]);
    let config = Config::load(&given, nothing, Some(file.path())).unwrap();
    assert_eq!(config.join, ["a:1", "b:2", "[::1]:3"]);
}

#[test]
fn every_setting_reads_its_own_default_from_every_place() {
    for setting in all_settings() {
        let default = setting.default_text();
        if default.is_empty() {
            continue;
        }
        let expected = Config::load(&Flags::new(), nothing, None).unwrap();
        let by_flag = Config::load(&Flags::from([(setting.name, vec![default.clone()])]), nothing, None).unwrap();
        let variable = setting.variable();
        let environment = |name: &str| (name == variable).then(|| default.clone());
        let by_variable = Config::load(&Flags::new(), environment, None).unwrap();
        let file = file(&format!("{} = {default:?}", setting.name));
        let by_file = Config::load(&Flags::new(), nothing, Some(file.path())).unwrap();
        assert_eq!((&by_flag, &by_variable, &by_file), (&expected, &expected, &expected), "{}", setting.name);
    }
}

#[test]
fn an_unknown_key_is_refused_by_name() {
    let file = file("max_futur = \"1m\"\n");
    let message = Config::load(&Flags::new(), nothing, Some(file.path())).unwrap_err().to_string();
    assert!(message.contains("unknown setting `max_futur`") && message.contains("--help"), "{message}");
}

#[test]
fn a_file_that_is_missing_or_not_toml_is_refused() {
    let missing = Config::load(&Flags::new(), nothing, Some(Path::new("/no/such/file"))).unwrap_err();
    assert!(matches!(missing, Error::Unreadable { .. }) && missing.to_string().contains("/no/such/file"));
    let broken = file("partitions 6");
    assert!(matches!(Config::load(&Flags::new(), nothing, Some(broken.path())), Err(Error::NotToml { .. })));
}

#[test]
fn a_wrong_value_names_setting_value_origin_and_what_is_taken() {
    assert_eq!(
        refusal(&[("max_future", "10")]),
        "max_future = \"10\" (from --max-future): expected a duration from 0s to 100000d, or `off`"
    );
    let environment = |name: &str| (name == "HOURMARK_PARTITIONS").then(|| "0".to_owned());
    let message = Config::load(&Flags::new(), environment, None).unwrap_err().to_string();
    assert_eq!(message, "partitions = \"0\" (from HOURMARK_PARTITIONS): expected an integer from 1 to 1024");
    assert_eq!(refusal(&[("data_dir", "")]), "data_dir = \"\" (from --data-dir): expected a non-empty value");
    for (name, value) in [
        ("http_addr", "3600"),
        ("http_addr", "http://127.0.0.1:3600"),
        ("http_addr", "::1:99999"),
        ("join", "a:0"),
        ("otlp_addr", "a:0"),
        ("otlp_addr", "http://a"),
        ("otlp_addr", "::1"),
        ("otlp_exclude", "/a,,/b"),
        ("otlp_labels", "tier"),
        ("otlp_labels", "a=a,b=b,c=c,d=d,e=e,f=f,g=g,h=h,i=i,j=j,k=k,l=l,m=m"),
        ("kafka_labels", "route=path"),
        ("kafka_addr", "9092"),
        ("kafka_partitions", "0"),
        ("kafka_topics", "a,,b"),
        ("kafka_topics", "requests-*"),
        ("kafka_unit", "minutes"),
        ("kafka_timezone", "Nowhere/Town"),
        ("join", "a:1,,b:2"),
        ("relative_accuracy", "0.001"),
        ("relative_accuracy", "NaN"),
        ("body_bytes_max", "1MiB"),
        ("segment_bytes", "32MiB"),
        ("data_dir", ""),
    ] {
        let message = refusal(&[(name, value)]);
        assert!(message.starts_with(name), "{name} = {value:?} was refused with {message}");
    }
}

#[test]
fn settings_that_do_not_go_together_are_refused() {
    let wrong = [
        (vec![("http_addr", "127.0.0.1:1"), ("cluster_addr", "127.0.0.1:1")], "different ports"),
        (vec![("cluster_addr", "0.0.0.0:3601")], "other nodes cannot connect"),
        (vec![("cluster_addr", "[::]:3601")], "other nodes cannot connect"),
        (vec![("join", "127.0.0.1:3601")], "lists only this node"),
        (vec![("inflight_bytes_max", "8MiB")], "increase inflight_bytes_max"),
        (vec![("segment_bytes", "512MiB")], "shrink by whole files"),
        (vec![("heartbeat_interval", "900ms")], "trigger an election"),
        (vec![("election_timeout_max", "700ms")], "split vote"),
    ];
    for (given, part) in wrong {
        let message = refusal(&given);
        assert!(message.contains(part), "{given:?}: {message}");
    }
}

#[test]
fn an_otlp_host_stands_for_both_standard_ports() {
    let config = Config::load(&flags(&[("otlp_addr", "[::1],0.0.0.0:5317")]), nothing, None).unwrap();
    assert_eq!(config.otlp.addresses, ["[::1]:4317", "[::1]:4318", "0.0.0.0:5317"]);
}

#[test]
fn labels_are_part_of_the_kafka_mapping() {
    let given = flags(&[("kafka_addr", "a:1"), ("kafka_topics", "t"), ("kafka_labels", "a=b.c, d=e")]);
    let kafka = Config::load(&given, nothing, None).unwrap().kafka;
    assert_eq!(kafka.mapping()["kafka_labels"], "a=b.c,d=e");
    assert_eq!(kafka.options().unwrap().labels.len(), 2);
}

#[test]
fn the_kafka_port_needs_a_list_of_topics() {
    let error = Config::load(&flags(&[("kafka_addr", "a:1")]), nothing, None).unwrap_err().to_string();
    assert!(error.contains("--kafka-topics"), "{error}");
    let config = Config::load(&flags(&[("kafka_addr", "a:1"), ("kafka_topics", "a.b, c")]), nothing, None).unwrap();
    assert_eq!(config.kafka.topics, ["a.b", "c"]);
}

#[test]
fn kafka_producers_are_told_an_address_that_they_can_reach() {
    let advertised = |given: &[(&'static str, &str)]| {
        let given = [given, &[("kafka_topics", "*")][..]].concat();
        Config::load(&flags(&given), nothing, None).unwrap().advertised_kafka_address("9092")
    };
    assert_eq!(advertised(&[("kafka_addr", "10.0.0.5:0")]), "10.0.0.5:9092");
    assert_eq!(advertised(&[("kafka_addr", "0.0.0.0:9092"), ("advertise_http_addr", "a.test:443")]), "a.test:9092");
    assert_eq!(advertised(&[("kafka_addr", "0.0.0.0:9092"), ("advertise_kafka_addr", "b.test:1")]), "b.test:1");
}

#[test]
fn two_free_ports_are_not_a_conflict() {
    let given = flags(&[("http_addr", "127.0.0.1:0"), ("cluster_addr", "127.0.0.1:0")]);
    assert_eq!(Config::load(&given, nothing, None).unwrap().http_addr, "127.0.0.1:0");
}

#[test]
fn clients_are_told_an_address_that_they_can_reach() {
    let advertised = |http, cluster| {
        let given = flags(&[("http_addr", http), ("cluster_addr", cluster), ("insecure", "true")]);
        let config = Config::load(&given, nothing, None).unwrap();
        config.advertised_http_address("3600")
    };
    assert_eq!(advertised("127.0.0.1:0", "10.0.0.5:3601"), "127.0.0.1:3600");
    assert_eq!(advertised("one.example:3600", "10.0.0.5:3601"), "one.example:3600");
    assert_eq!(advertised("0.0.0.0:3600", "10.0.0.5:3601"), "10.0.0.5:3600");
    assert_eq!(advertised("[::]:3600", "[fd00::5]:3601"), "[fd00::5]:3600");
}

#[test]
fn a_cluster_port_beyond_loopback_needs_certificates_whatever_the_keys() {
    let founders = ("join", "10.0.0.1:3601,[fd00::2]:3601,three.test:3601");
    let message = refusal(&[("cluster_addr", "[fd00::2]:3601"), founders, ("admin_key", &"k".repeat(30))]);
    assert!(message.contains("hourmark certs node-1=10.0.0.1 node-2=fd00::2 node-3=three.test\n"), "{message}");
    assert!(message.contains("--tls-cert certs/node-2.pem --tls-key certs/node-2.key"), "{message}");
    for (listen, advertise) in [("0.0.0.0:3601", "127.0.0.1:3601"), ("127.0.0.1:3601", "one.test:3601")] {
        let message = refusal(&[("cluster_addr", listen), ("advertise_cluster_addr", advertise)]);
        assert!(message.contains("--insecure"), "{message}");
    }
    for allowed in [
        vec![("cluster_addr", "localhost:3601"), ("http_addr", "0.0.0.0:3600")],
        vec![("cluster_addr", "10.0.0.1:3601"), ("insecure", "true")],
        vec![("cluster_addr", "10.0.0.1:3601"), ("cluster_ca", "ca"), ("tls_cert", "cert"), ("tls_key", "key")],
    ] {
        Config::load(&flags(&allowed), nothing, None).unwrap();
    }
}

#[test]
fn a_secret_is_accepted_only_from_a_file_that_others_cannot_read() {
    use std::os::unix::fs::PermissionsExt as _;
    let load = |text: &str, mode| {
        let file = file(text);
        file.as_file().set_permissions(std::fs::Permissions::from_mode(mode)).unwrap();
        Config::load(&Flags::new(), nothing, Some(file.path())).map_err(|error| error.to_string())
    };
    let secret = "k".repeat(30);
    let message = load(&format!("admin_key = \"{secret}\""), 0o644).unwrap_err();
    assert!(message.contains("chmod o-rwx") && !message.contains(&secret), "{message}");
    assert!(load(&format!("admin_key = \"{secret}\""), 0o640).is_ok());
    assert!(load("partitions = 4", 0o644).is_ok());
}

#[test]
fn configuration_page_equals_the_settings() {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../docs/reference/configuration.md");
    if std::env::var_os("UPDATE").is_some() {
        std::fs::write(&path, documentation()).unwrap();
    }
    let page = std::fs::read_to_string(&path).unwrap();
    assert!(page == documentation(), "docs/reference/configuration.md is stale: run with UPDATE=1 to rewrite it");
}

#[test]
fn buffers_follow_memory_max_unless_they_are_set() {
    let file = file("cache_bytes = \"64MiB\"\n");
    let config = Config::load(&flags(&[("memory_max", "256MiB")]), nothing, Some(file.path())).unwrap();
    assert_eq!((config.inflight_bytes_max, config.cache_bytes), (128 << 20, 64 << 20));
}
