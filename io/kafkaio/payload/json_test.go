package payload_test

import (
	"bytes"
	"context"
	"encoding/json"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/twmb/avro"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/sr"
	"google.golang.org/protobuf/types/known/apipb"

	"github.com/millrace/millrace/internal/util/ctxlog"
	"github.com/millrace/millrace/io/kafkaio"
	"github.com/millrace/millrace/io/kafkaio/payload"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/transforms"
)

func logged(t *testing.T) (context.Context, *bytes.Buffer) {
	log := new(bytes.Buffer)
	return ctxlog.WithLogger(t.Context(), slog.New(slog.NewTextHandler(log, nil))), log
}

func TestJSONKeysNumbersAndTimestamps(t *testing.T) {
	type trade struct {
		Price string `json:"p"`
		IDs   []any
		At    time.Time
	}
	const text = `{"p":"1.5","P":"7","ids":[9007199254740993,1],"at":"2024-03-01 12:00:00 UTC"}`
	want := trade{"1.5", []any{json.Number("9007199254740993"), 1.0}, time.Date(2024, 3, 1, 12, 0, 0, 0, time.UTC)}
	if got, err := payload.JSON[trade]().Decode([]byte(text)); err != nil || !equal(got, want) {
		t.Errorf("got %v, %v", got, err)
	}
	change := []byte(`{"payload":{"op":"c","after":` + text + `}}`)
	if got, err := payload.JSON[payload.Envelope[trade]]().Decode(change); err != nil || !equal(got.After, &want) {
		t.Errorf("in an envelope: got %v, %v", got.After, err)
	}
	_, err := payload.JSON[trade]().Decode([]byte(`{"ids":[` + strings.Repeat(`{"a":0},`, 300_000) + `0]}`))
	wantError(t, err, "raise MaxDecodedBytes")
}

func TestAMissingColumnIsQuietUnlessItIsMisspelled(t *testing.T) {
	ctx, log := logged(t)
	row := payload.DebeziumRow(payload.JSON[payload.Envelope[visit]]())
	for range 200 {
		if _, err := row(ctx, kafkaio.Record{Key: []byte("k"), Value: []byte(`{"payload":{"op":"c","after":{"name":"ann","path":"/"}}}`)}); err != nil {
			t.Fatal(err)
		}
	}
	if log.Len() > 0 {
		t.Errorf("the log is: %s", log)
	}

	_, err := row(ctx, kafkaio.Record{Key: []byte("k"), Value: []byte(`{"payload":{"op":"c","after":{"name":"ann","roto":"/"}}}`)})
	wantError(t, err, "after.root", `similar key "roto"`)
}

func TestAnEmptyEncodingIsNotATombstone(t *testing.T) {
	if b, err := payload.Avro[struct{}](avro.MustParse(`{"type":"record","name":"ping","fields":[]}`)).Encode(struct{}{}); b == nil {
		t.Errorf("an Avro record without fields is encoded as nil, %v", err)
	}
	plain := payload.Protobuf[apipb.Mixin]()
	for name, format := range map[string]payload.Format[*apipb.Mixin]{"plain": plain, "registered": withRegisteredSchema(t, plain, sr.TypeProtobuf, protoSchema)} {
		fake := kfake.MustCluster(kfake.NumBrokers(1), kfake.SeedTopics(1, "visits"))
		t.Cleanup(fake.Close)
		cluster := kafkaio.Cluster{Brokers: fake.ListenAddrs()}
		var records []kafkaio.Record
		for range 5 { // enough for the reader to decode the batch itself
			for key, m := range map[string]*apipb.Mixin{"defaults": {}, "deleted": nil} {
				b, err := format.Encode(m)
				if err != nil {
					t.Fatal(err)
				}
				records = append(records, kafkaio.Record{Key: []byte(key), Value: b})
			}
		}
		var write, read model.Pipeline
		kafkaio.Write(transforms.Create(&write, records...), kafkaio.WriteOptions{Cluster: cluster, Topic: "visits"})
		if _, err := (direct.Runner{Parallelism: 1}).Run(t.Context(), &write); err != nil {
			t.Fatal(err)
		}
		got, err := direct.Collect(t.Context(), readAll(&read, cluster, "visits"))
		if err != nil || len(got) != len(records) {
			t.Fatalf("%d records, %v", len(got), err)
		}
		for _, r := range got {
			if row, err := format.Row(t.Context(), r); err != nil || (row.Value == nil) != (row.Key == "deleted") {
				t.Fatalf("%s: got %v, %v", name, row, err)
			}
		}
	}
}
