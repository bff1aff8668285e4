// Package hourmark sends events to Hourmark from a goroutine, so that an outage never delays the caller. It needs Go 1.27 or newer.
//
// Each sender is a new producer with one batch in flight. A retry repeats the sequence number and the body, so the batch counts once.
package hourmark

import (
	"bytes"
	"context"
	cryptorand "crypto/rand"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log"
	"math/rand/v2"
	"net/http"
	"net/url"
	"os"
	"strconv"
	"strings"
	"sync"
	"time"
)

const (
	batchBytes     = 512 << 10 // Half of nginx's default limit for a request body.
	interval       = time.Second
	attemptTimeout = 10 * time.Second
	backoffMin     = 100 * time.Millisecond
	backoffMax     = 2 * time.Second // Leaves time for another attempt within the default timeout of Close.
	retryAfterMax  = time.Minute

	// A node may hold a periodic batch for 1.1 seconds, to share a write with other senders. Meanwhile, the buffer fills and Close waits.
	periodicEventsMax       = 1000
	periodicBufferBytesMin  = 4 * batchBytes
	periodicCloseTimeoutMin = 3 * time.Second
)

// Options configures a Sender. A zero value selects the default.
type Options struct {
	BufferBytesMax int           // The default is 16 MiB.
	CloseTimeout   time.Duration // The longest wait in Flush and Close. The default is 5 seconds.
}

// Counts describes the recorded events. Each event is in exactly one of the counts.
type Counts struct {
	Sent, Pending, Dropped int64
}

// Sender is a bounded buffer of events, and the goroutine that sends them. It is safe for concurrent use.
type Sender struct {
	options Options
	closing chan struct{}      // Closed when the sender accepts no more events.
	wake    chan struct{}      // Signals a flush to the goroutine.
	stop    context.CancelFunc // Makes all deliveries fail immediately.
	done    chan struct{}      // Closed when the goroutine has ended.

	mutex       sync.Mutex // Guards the fields below, and is never held during I/O.
	buffer      bytes.Buffer
	counts      Counts
	settled     int64         // The events that were pending and no longer are.
	flushTarget int64         // The value of settled that the latest flush waits for.
	progress    chan struct{} // Closed and replaced after each batch.
	isClosed    bool
}

// NewSender starts a sender. It fails unless urls has one or more HTTP or HTTPS URLs. The API key comes from HOURMARK_KEY.
func NewSender(urls []string, options Options) (*Sender, error) {
	producer, err := newProducer(urls)
	if err != nil {
		return nil, err
	}
	if options.BufferBytesMax == 0 {
		options.BufferBytesMax = 16 << 20
	}
	if options.CloseTimeout == 0 {
		options.CloseTimeout = 5 * time.Second
	}
	ctx, stop := context.WithCancel(context.Background())
	sender := &Sender{
		options:  options,
		closing:  make(chan struct{}),
		wake:     make(chan struct{}, 1),
		stop:     stop,
		done:     make(chan struct{}),
		progress: make(chan struct{}),
	}
	go sender.run(ctx, producer)
	return sender, nil
}

// Record buffers an event without waiting. The optional fields include "method", "route", "status", "error" and "labels".
// It drops the event if the event cannot be encoded, the buffer is full, or the sender is closed.
func (s *Sender) Record(app string, at time.Time, ms float64, fields map[string]any) {
	line, err := encode(app, at, ms, fields)
	s.mutex.Lock()
	defer s.mutex.Unlock()
	if err != nil || s.isClosed || s.buffer.Len()+len(line) > s.options.BufferBytesMax {
		s.counts.Dropped++
		return
	}
	s.buffer.Write(line)
	s.counts.Pending++
}

// Counts returns how many events were acknowledged, are buffered or in flight, and were dropped or rejected.
func (s *Sender) Counts() Counts {
	s.mutex.Lock()
	defer s.mutex.Unlock()
	return s.counts
}

// Flush sends the events recorded so far, and waits up to the close timeout. It returns false if some of them are still pending.
func (s *Sender) Flush() bool {
	timeout := time.After(s.options.CloseTimeout)
	s.mutex.Lock()
	target := s.settled + s.counts.Pending
	s.flushTarget = target
	s.mutex.Unlock()
	for {
		s.mutex.Lock()
		isSettled := s.settled >= target
		progress := s.progress
		s.mutex.Unlock()
		if isSettled {
			return true
		}
		select {
		case s.wake <- struct{}{}:
		default: // The goroutine already has a signal.
		}
		select {
		case <-progress:
		case <-timeout:
			return false
		}
	}
}

// Close sends the pending events, and drops those that remain after the timeout. Go has no exit hooks, so defer Close in main.
func (s *Sender) Close() {
	s.mutex.Lock()
	if !s.isClosed {
		s.isClosed = true
		close(s.closing)
	}
	s.mutex.Unlock()
	pause(s.options.CloseTimeout, s.done)
	s.stop()
	<-s.done
}

func (s *Sender) run(ctx context.Context, producer *producer) {
	defer close(s.done)
	var droppedLogged int64
	logDrops := func() {
		if dropped := s.Counts().Dropped; dropped > droppedLogged {
			log.Printf("hourmark: dropped %d events", dropped-droppedLogged)
			droppedLogged = dropped
		}
	}
	canWait := s.options.BufferBytesMax >= periodicBufferBytesMin && s.options.CloseTimeout >= periodicCloseTimeoutMin
	for !s.isFinished() {
		isTimed := s.awaitBatch()
		if next := s.takeBatch(); next.events > 0 {
			next.isPeriodic = canWait && isTimed && next.events <= periodicEventsMax
			s.settle(next.events, producer.deliver(ctx, next, logDrops))
		}
		logDrops()
	}
	logDrops()
}

func (s *Sender) isFinished() bool {
	s.mutex.Lock()
	defer s.mutex.Unlock()
	return s.isClosed && s.buffer.Len() == 0
}

// awaitBatch waits until the next batch is due. It returns true if the only reason is that the interval has passed.
func (s *Sender) awaitBatch() bool {
	if s.isUrgent() {
		return false
	}
	select {
	case <-time.After(interval):
		return !s.isUrgent()
	case <-s.wake:
	case <-s.closing:
	}
	return false
}

func (s *Sender) isUrgent() bool {
	s.mutex.Lock()
	defer s.mutex.Unlock()
	return s.isClosed || s.buffer.Len() >= batchBytes || s.settled < s.flushTarget
}

func (s *Sender) takeBatch() (next batch) {
	s.mutex.Lock()
	defer s.mutex.Unlock()
	for ; s.buffer.Len() > 0 && len(next.body) < batchBytes; next.events++ {
		lineBytes := bytes.IndexByte(s.buffer.Bytes(), '\n') + 1
		next.body = append(next.body, s.buffer.Next(lineBytes)...)
	}
	return next
}

func (s *Sender) settle(events, sent int64) {
	s.mutex.Lock()
	defer s.mutex.Unlock()
	s.counts.Sent += sent
	s.counts.Pending -= events
	s.counts.Dropped += events - sent
	s.settled += events
	close(s.progress)
	s.progress = make(chan struct{})
}

type batch struct {
	body       []byte
	events     int64
	isPeriodic bool
}

// producer numbers the batches, and retries each batch on one node after another.
type producer struct {
	client   http.Client
	header   http.Header
	urls     []string
	urlIndex int
	sequence int64
}

func newProducer(urls []string) (*producer, error) {
	if len(urls) == 0 {
		return nil, errors.New("expected at least one URL")
	}
	p := &producer{header: http.Header{"Content-Type": {"application/x-ndjson"}}}
	p.client.Timeout = attemptTimeout
	p.client.CheckRedirect = func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
	if key := strings.TrimSpace(os.Getenv("HOURMARK_KEY")); key != "" {
		p.header.Set("Authorization", "Bearer "+key)
	}
	for _, text := range urls {
		base, err := url.Parse(text)
		if err != nil || base.Host == "" || (base.Scheme != "http" && base.Scheme != "https") {
			return nil, fmt.Errorf("expected an http or https URL, got %q", text)
		}
		p.urls = append(p.urls, base.JoinPath("v1/events").String())
	}
	return p, nil
}

// deliver retries until a response is final or the context ends. It returns the number of acknowledged events.
func (p *producer) deliver(ctx context.Context, next batch, logDrops func()) int64 {
	p.sequence++
	for backoff := backoffMin; ctx.Err() == nil; backoff = min(2*backoff, backoffMax) {
		response := p.post(ctx, next)
		if rejected, isFinal := response.rejected(next.events); isFinal {
			if rejected > 0 {
				log.Printf("hourmark: events were rejected: %d %.1000s", response.status, response.text)
			}
			return next.events - rejected
		}
		if backoff == backoffMin {
			log.Printf("hourmark: retrying a batch: %d %.1000s", response.status, response.text)
		}
		logDrops() // The process may be killed before the outage ends. The backoff limits the rate.
		// A retry is already late, so no node should hold it.
		next.isPeriodic = false
		p.urlIndex = (p.urlIndex + 1) % len(p.urls)
		jittered := backoff/2 + rand.N(backoff/2)
		pause(jittered+min(response.retryAfter, retryAfterMax), ctx.Done())
	}
	return 0
}

func (p *producer) post(ctx context.Context, next batch) response {
	// Copies of a process that are restored from a snapshot must not share an ID.
	if p.header.Get("Hourmark-Producer") == "" {
		id := make([]byte, 16)
		cryptorand.Read(id) // Never returns an error.
		p.header.Set("Hourmark-Producer", hex.EncodeToString(id))
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, p.urls[p.urlIndex], bytes.NewReader(next.body))
	if err != nil {
		return response{text: err.Error()}
	}
	request.Header = p.header.Clone()
	request.Header.Set("Hourmark-Sequence", strconv.FormatInt(p.sequence, 10))
	if next.isPeriodic {
		request.Header.Set("Hourmark-Periodic", "true")
	}
	received, err := p.client.Do(request)
	if err != nil {
		return response{text: err.Error()}
	}
	defer received.Body.Close()
	text, err := io.ReadAll(received.Body)
	if err != nil {
		return response{text: err.Error()}
	}
	seconds, _ := strconv.ParseUint(received.Header.Get("Retry-After"), 10, 16) // Without a number, only the backoff applies.
	return response{status: received.StatusCode, text: string(text), retryAfter: time.Duration(seconds) * time.Second}
}

type response struct {
	status     int // 0 after a network error.
	text       string
	retryAfter time.Duration
}

// rejected returns the number of rejected events, or false if the batch must be retried.
func (r response) rejected(events int64) (count int64, isFinal bool) {
	var body struct {
		Rejected *int64
		Code     string
	}
	err := json.Unmarshal([]byte(r.text), &body)
	switch {
	case r.status == 0, r.status == 408, r.status == 429, r.status >= 500, body.Code == "incomplete_body":
		return 0, false
	case r.status != 200:
		return events, true
	case err != nil, body.Rejected == nil: // The response is not from Hourmark.
		return 0, false
	default:
		return *body.Rejected, true
	}
}

func encode(app string, at time.Time, ms float64, fields map[string]any) ([]byte, error) {
	event := map[string]any{"app_id": app, "timestamp": at.UnixMilli(), "response_time_ms": ms}
	for name, value := range fields {
		if _, isError := value.(error); isError {
			value = fmt.Sprint(value) // JSON would make most errors {}, which the server ignores.
		}
		event[name] = value
	}
	line, err := json.Marshal(event)
	return append(line, '\n'), err
}

// pause waits until the time has passed or the channel is closed.
func pause(duration time.Duration, interrupt <-chan struct{}) {
	select {
	case <-time.After(duration):
	case <-interrupt:
	}
}
