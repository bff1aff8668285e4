// Uses the client that oapi-codegen makes of /openapi.json. Its argument is a node's URL.
package main

import (
	"context"
	"log"
	"os"
	"time"

	"example/hourmark"
)

func main() {
	ctx := context.Background()
	client := must(hourmark.NewClientWithResponses(os.Args[1]))

	event := hourmark.Event{AppId: "go/a", ResponseTimeMs: new(12.75)}
	expect(event.Timestamp.FromEventTimestamp0(time.Date(2026, 11, 22, 20, 15, 0, 0, time.UTC)), nil)
	identity := &hourmark.PostEventsParams{HourmarkProducer: new("go"), HourmarkSequence: new(uint64(1))}
	receipt := must(client.PostEventsWithResponse(ctx, identity, []hourmark.Event{event}))
	expect(receipt.StatusCode(), 200)
	expect(receipt.JSON200.Accepted, 1)
	repeat := must(client.PostEventsWithResponse(ctx, identity, []hourmark.Event{event}))
	expect(repeat.JSON200.Duplicate, 1)

	afterWrite := &hourmark.HourParams{Consistency: new(hourmark.Local), After: &receipt.JSON200.Token}
	hour := must(client.HourWithResponse(ctx, "go/a", "2026-11-22T20", afterWrite))
	expect(hour.StatusCode(), 200)
	expect(hour.JSON200.Count, 1)
	expect(hour.JSON200.MedianMs, 12.75)
	expect(hour.JSON200.Hour.Hour(), 20)

	mute := must(client.SetMuteWithResponse(ctx, hourmark.NewMute{AppId: new("go/a"), Duration: new("1h")}))
	expect(mute.StatusCode(), 200)

	// An error status is a result. Only a failed request or an unreadable response is a Go error.
	missing := must(client.HourWithResponse(ctx, "go/a", "2026-11-22T21", nil))
	expect(missing.ApplicationproblemJSON404.Code, "no_events")
	event.ResponseTimeMs = new(-1.0)
	rejected := must(client.PostEventsWithResponse(ctx, nil, []hourmark.Event{event}))
	expect((*rejected.ApplicationproblemJSON400.Errors)[0].Code, "negative")
}

func must[T any](value T, err error) T {
	expect(err, nil)
	return value
}

func expect[T comparable](found, expected T) {
	if found != expected {
		log.Panicf("%v instead of %v", found, expected)
	}
}
