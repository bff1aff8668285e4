// Drives the Go sender. senders.py describes the arguments and the commands.
package main

import (
	"bufio"
	"bytes"
	"crypto/rand"
	"errors"
	"fmt"
	"log"
	"os"
	"strconv"
	"strings"
	"time"

	"hourmark"
)

func main() {
	options := hourmark.Options{BufferBytesMax: must(strconv.Atoi(os.Args[2])), CloseTimeout: must(time.ParseDuration(os.Args[3] + "ms"))}
	sender := must(hourmark.NewSender(os.Args[4:], options))
	defer sender.Close()
	fields := map[string]any{"route": `/größe "x"`, "error": errors.New("timed out"), "labels": map[string]string{"version": "1"}}
	for input := bufio.NewScanner(os.Stdin); input.Scan(); {
		switch words := strings.Fields(input.Text()); words[0] {
		case "close":
			sender.Close()
		case "flush":
			fmt.Print(map[bool]string{false: "0 ", true: "1 "}[sender.Flush()])
		case "restore":
			rand.Reader = bytes.NewReader(bytes.Repeat([]byte{0xab}, 1024))
		default:
			for count := must(strconv.Atoi(words[1])); count > 0; count-- {
				sender.Record(os.Args[1], time.UnixMilli(1_704_067_200_000), must(strconv.ParseFloat(words[2], 64)), fields)
			}
		}
		counts := sender.Counts()
		fmt.Println(counts.Sent, counts.Pending, counts.Dropped)
	}
}

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}
