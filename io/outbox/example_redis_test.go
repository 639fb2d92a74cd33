package outbox_test

import (
	"bufio"
	"context"
	"fmt"
	"log"
	"net"
	"os"
	"time"

	"github.com/millrace/millrace/io/outbox"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/transforms"
)

type Entry = model.KV[string, string]

// This pipeline keeps the latest value of each key in the Redis server at REDIS_ADDRESS.
func ExampleBatchSink_redis() {
	var p model.Pipeline
	address := os.Getenv("REDIS_ADDRESS")
	entries := transforms.Create(&p, Entry{Key: "tea", Value: "300"}, Entry{Key: "tea", Value: "400"})

	batches := outbox.BatchOptions[Entry]{LastPerKey: func(e Entry) string { return e.Key }}
	transforms.Write(entries, outbox.BatchSink("cache", batches, func(ctx context.Context, _ string, batch []Entry) error {
		command := fmt.Appendf(nil, "*%d\r\n$4\r\nMSET\r\n", 1+2*len(batch))
		for _, e := range batch {
			command = fmt.Appendf(command, "$%d\r\n%s\r\n$%d\r\n%s\r\n", len(e.Key), e.Key, len(e.Value), e.Value)
		}
		conn, err := new(net.Dialer).DialContext(ctx, "tcp", address)
		if err != nil {
			return err
		}
		defer conn.Close()
		_ = conn.SetDeadline(time.Now().Add(30 * time.Second))
		if _, err := conn.Write(command); err != nil {
			return err
		}
		if reply, err := bufio.NewReader(conn).ReadString('\n'); reply != "+OK\r\n" {
			return fmt.Errorf("MSET: reply %q, error %v", reply, err)
		}
		return nil
	}))

	if err := direct.Run(context.Background(), &p); err != nil {
		log.Fatal(err)
	}
}
