// franz-go, sarama and kafka-go, with the command line that kafka_harness.py describes after the library's name. They only produce.
package main

import (
	"context"
	"fmt"
	"io"
	"os"
	"runtime/debug"
	"strings"

	"github.com/IBM/sarama"
	"github.com/segmentio/kafka-go"
	"github.com/twmb/franz-go/pkg/kgo"
)

func main() {
	library, action := os.Args[1], os.Args[2]
	if action == "version" {
		build, _ := debug.ReadBuildInfo()
		for _, module := range build.Deps {
			if strings.HasSuffix(module.Path, "/"+library) {
				fmt.Println(strings.TrimPrefix(module.Version, "v"))
			}
		}
		return
	}
	brokers, topic, codec := strings.Split(os.Args[3], ","), os.Args[4], ""
	for _, setting := range os.Args[5:] {
		if value, found := strings.CutPrefix(setting, "compression.type="); found {
			codec = value
		}
	}
	input, err := io.ReadAll(os.Stdin)
	check(err)
	values := strings.Split(strings.TrimSuffix(string(input), "\n"), "\n")
	switch library {
	case "sarama":
		produceWithSarama(brokers, topic, codec, values)
	case "kafka-go":
		produceWithKafkaGo(brokers, topic, codec, values)
	default:
		produceWithFranz(brokers, topic, codec, values)
	}
}

func produceWithFranz(brokers []string, topic, codec string, values []string) {
	options := []kgo.Opt{kgo.SeedBrokers(brokers...)}
	if codec != "" {
		codecs := map[string]kgo.CompressionCodec{
			"none": kgo.NoCompression(), "gzip": kgo.GzipCompression(), "snappy": kgo.SnappyCompression(),
			"lz4": kgo.Lz4Compression(), "zstd": kgo.ZstdCompression(),
		}
		options = append(options, kgo.ProducerBatchCompression(codecs[codec]))
	}
	client, err := kgo.NewClient(options...)
	check(err)
	defer client.Close()
	var records []*kgo.Record
	for _, value := range values {
		records = append(records, &kgo.Record{Topic: topic, Value: []byte(value)})
	}
	check(client.ProduceSync(context.Background(), records...).FirstErr())
}

func produceWithSarama(brokers []string, topic, codec string, values []string) {
	config := sarama.NewConfig()
	// SyncProducer requires this.
	config.Producer.Return.Successes = true
	if codec != "" {
		check(config.Producer.Compression.UnmarshalText([]byte(codec)))
	}
	producer, err := sarama.NewSyncProducer(brokers, config)
	check(err)
	var messages []*sarama.ProducerMessage
	for _, value := range values {
		messages = append(messages, &sarama.ProducerMessage{Topic: topic, Value: sarama.StringEncoder(value)})
	}
	check(producer.SendMessages(messages))
	check(producer.Close())
}

// By default, this writer requests no acknowledgements.
func produceWithKafkaGo(brokers []string, topic, codec string, values []string) {
	writer := &kafka.Writer{Addr: kafka.TCP(brokers...), Topic: topic}
	if codec != "" {
		check(writer.Compression.UnmarshalText([]byte(codec)))
	}
	var messages []kafka.Message
	for _, value := range values {
		messages = append(messages, kafka.Message{Value: []byte(value)})
	}
	check(writer.WriteMessages(context.Background(), messages...))
	check(writer.Close())
}

func check(err error) {
	if err != nil {
		fmt.Fprintln(os.Stderr, "error:", err)
		os.Exit(1)
	}
}
