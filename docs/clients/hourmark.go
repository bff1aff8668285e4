// A Hourmark client for Go 1.27+. As a program: go run hourmark.go STATE_FILE URL... < lines of `app time_ms value_ms`.
// A line can end with optional fields, each as a tab and `name=value`, or `labels.name=value` for a label.
// To use it as a package, change the package name and remove main.
package main

import (
	"bufio"
	"bytes"
	cryptorand "crypto/rand"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log"
	"math/rand"
	"net/http"
	"os"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"time"
)

const batchEvents = 1000

// ErrKept means that the events are kept for the next Flush. Do not record them again.
var ErrKept = errors.New("batch kept for the next flush")

var httpClient = &http.Client{
	Timeout:       10 * time.Second,
	CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
}

// Client is safe for concurrent use. Set all exported fields before the first call.
type Client struct {
	URLs      []string
	StateFile string
	RetryFor  time.Duration
	OnRefused func(status int, answer, body []byte) // called for rejected events, which are not retried; must not call the client

	mu        sync.Mutex
	lines     [][]byte
	header    http.Header // headers of the pending batch
	body      []byte      // body of the pending batch, or nil if no batch is pending
	server    int
	notBefore time.Time
	failure   error
}

// Record adds an event, and flushes if the batch is full. It rejects NaN and infinity.
func (c *Client) Record(app string, at time.Time, ms float64) error {
	return c.RecordWith(app, at, ms, nil)
}

// RecordWith is Record with optional fields: "method", "route", "status", "error" (a bool or an error text), and "labels" (a map).
func (c *Client) RecordWith(app string, at time.Time, ms float64, fields map[string]any) error {
	event := map[string]any{"app_id": app, "timestamp": at.UnixMilli(), "response_time_ms": ms}
	for name, value := range fields {
		if err, ok := value.(error); ok {
			value = err.Error() // most errors would be encoded as {}, which the server ignores
		}
		event[name] = value
	}
	line, err := json.Marshal(event)
	if err != nil {
		return err
	}
	c.mu.Lock()
	c.lines = append(c.lines, append(line, '\n'))
	full := len(c.lines) >= batchEvents
	c.mu.Unlock()
	if full {
		return c.Flush()
	}
	return nil
}

// Flush sends all recorded events. Its errors wrap ErrKept.
func (c *Client) Flush() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	for c.body != nil || len(c.lines) > 0 {
		if c.body == nil {
			header, err := nextIdentity(c.StateFile)
			if err != nil {
				return fmt.Errorf("%w: %w", ErrKept, err)
			}
			header.Set("Content-Type", "application/x-ndjson")
			if key := os.Getenv("HOURMARK_KEY"); key != "" {
				header.Set("Authorization", "Bearer "+key)
			}
			n := min(len(c.lines), batchEvents)
			c.header, c.body, c.lines = header, bytes.Join(c.lines[:n], nil), c.lines[n:]
		}
		if err := c.deliver(); err != nil {
			return fmt.Errorf("%w: %w", ErrKept, err)
		}
		c.body = nil
	}
	return nil
}

// Close flushes the remaining events.
func (c *Client) Close() error { return c.Flush() }

func (c *Client) deliver() error {
	deadline, backOff := time.Now().Add(c.RetryFor), 100*time.Millisecond
	for !c.notBefore.After(deadline) {
		time.Sleep(time.Until(c.notBefore))
		wait, err := c.post(c.URLs[c.server])
		if err == nil {
			return nil
		}
		if jittered := backOff/2 + time.Duration(rand.Int63n(int64(backOff/2))); wait < jittered {
			wait = jittered
		}
		if backOff *= 2; backOff > 5*time.Second {
			backOff = 5 * time.Second
		}
		c.server, c.notBefore, c.failure = (c.server+1)%len(c.URLs), time.Now().Add(wait), err
	}
	time.Sleep(time.Until(deadline))
	return c.failure
}

// post makes one attempt. An error means that the outcome is unknown.
func (c *Client) post(url string) (retryAfter time.Duration, err error) {
	url = fmt.Sprintf("%s/v1/events?errors_max=%d", strings.TrimRight(url, "/"), batchEvents)
	request, err := http.NewRequest(http.MethodPost, url, bytes.NewReader(c.body))
	if err != nil {
		return 0, err
	}
	request.Header = c.header
	response, err := httpClient.Do(request)
	if err != nil {
		return 0, err
	}
	defer response.Body.Close()
	answer, err := io.ReadAll(response.Body)
	if err != nil {
		return 0, err
	}
	var parsed struct {
		Rejected *int
		Code     string
	}
	_ = json.Unmarshal(answer, &parsed) // a response from a proxy may not be JSON
	status := response.StatusCode
	if status >= 500 || status == 408 || status == 429 || parsed.Code == "incomplete_body" || (status == 200 && parsed.Rejected == nil) {
		seconds, _ := strconv.Atoi(response.Header.Get("Retry-After"))
		return time.Duration(seconds) * time.Second, fmt.Errorf("%d %s", status, answer)
	}
	if status != 200 || *parsed.Rejected > 0 {
		c.OnRefused(status, answer, c.body)
	}
	return 0, nil
}

// Each batch appends one random byte to the state file. The first 16 bytes are the producer ID, and the file length is the
// sequence number. The ID must survive restarts: the server remembers a limited number of producers for a day each, so a crash loop
// with a new ID at every start could reach that limit. The server rejects sequence numbers older than the latest 4,096, so they
// cannot be random or come from a clock. The file length never decreases, even after a crash. If the length grew by exactly one,
// no other process appended at the same time, so processes can share the file without a lock.
func nextIdentity(path string) (http.Header, error) {
	file, err := os.OpenFile(path, os.O_RDWR|os.O_APPEND|os.O_CREATE, 0o666)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	for {
		before, errBefore := file.Seek(0, io.SeekEnd)
		_, errWrite := io.CopyN(file, cryptorand.Reader, 1)
		after, errAfter := file.Seek(0, io.SeekEnd)
		if err := errors.Join(errBefore, errWrite, errAfter); err != nil {
			return nil, err
		}
		if before >= 16 && after == before+1 {
			id := make([]byte, 16)
			if _, err := file.ReadAt(id, 0); err != nil {
				return nil, err
			}
			return http.Header{"Hourmark-Producer": {hex.EncodeToString(id)}, "Hourmark-Sequence": {fmt.Sprint(after)}}, file.Sync()
		}
	}
}

func main() {
	log.SetFlags(0)
	if len(os.Args) < 3 {
		log.Fatal("usage: hourmark STATE_FILE URL... < lines of `app time_ms value_ms`")
	}
	exitCode := 0
	fail := func(format string, args ...any) { exitCode = 1; log.Printf(format, args...) }
	client := &Client{URLs: os.Args[2:], StateFile: os.Args[1], RetryFor: 30 * time.Second}
	client.OnRefused = func(status int, answer, _ []byte) { fail("rejected: %d %s", status, answer) }
	if seconds, err := strconv.Atoi(os.Getenv("RETRY_SECONDS")); err == nil {
		client.RetryFor = time.Duration(seconds) * time.Second
	}
	input, format := bufio.NewScanner(os.Stdin), regexp.MustCompile(`^(.*) (\S+) (\S+)$`)
	for number := 1; input.Scan(); number++ {
		parts, optional := strings.Split(input.Text(), "\t"), map[string]any{}
		labels := map[string]string{}
		for _, pair := range parts[1:] {
			name, value, _ := strings.Cut(pair, "=")
			if label, ok := strings.CutPrefix(name, "labels."); ok {
				labels[label] = value
				optional["labels"] = labels
			} else {
				optional[name] = value
			}
		}
		fields := format.FindStringSubmatch(parts[0])
		if fields == nil {
			fail("line %d: expected `app time_ms value_ms`", number)
			continue
		}
		timeMs, errTime := strconv.ParseInt(fields[2], 10, 64)
		value, errValue := strconv.ParseFloat(fields[3], 64)
		err := errors.Join(errTime, errValue)
		if err == nil {
			err = client.RecordWith(fields[1], time.UnixMilli(timeMs), value, optional)
		}
		if errors.Is(err, ErrKept) {
			log.Print(err)
		} else if err != nil {
			fail("line %d: %v", number, err)
		}
	}
	if err := errors.Join(input.Err(), client.Close()); err != nil {
		fail("gave up: %v", err)
	}
	os.Exit(exitCode)
}
