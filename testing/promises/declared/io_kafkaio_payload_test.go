package declared

// What 15d1c06 offered in package io/kafkaio/payload.

import (
	"context"
	"github.com/millrace/millrace/io/kafkaio"
	"github.com/millrace/millrace/io/kafkaio/payload"
	"github.com/millrace/millrace/model"
	"github.com/twmb/avro"
	"github.com/twmb/franz-go/pkg/sr"
	"google.golang.org/protobuf/types/known/timestamppb"
	"reflect"
)

var _ func(schema *avro.Schema) payload.Format[string] = payload.Avro[string]
var _ func(f payload.Format[payload.Envelope[string]]) func(context.Context, kafkaio.Record) (model.KV[string, *string], error) = payload.DebeziumRow[string]
var _ payload.Envelope[string]
var _ func(_ *payload.Envelope[string], b []byte) error = (*payload.Envelope[string]).UnmarshalJSON
var _ = func(a, b payload.Envelope[string]) bool { return a == b }
var _ = func(x payload.Envelope[string]) payload.Envelope[string] {
	var f0 string = x.Op
	var f1 *string = x.Before
	var f2 *string = x.After
	return payload.Envelope[string]{Op: f0, Before: f1, After: f2}
}

func init() { // the names in JSON
	if f, _ := reflect.TypeFor[payload.Envelope[string]]().FieldByName("Op"); f.Tag != "json:\"op\" avro:\"op\"" {
		panic("payload.Envelope[string].Op has the tag " + f.Tag)
	}
}
func init() { // the names in JSON
	if f, _ := reflect.TypeFor[payload.Envelope[string]]().FieldByName("Before"); f.Tag != "json:\"before\" avro:\"before\"" {
		panic("payload.Envelope[string].Before has the tag " + f.Tag)
	}
}
func init() { // the names in JSON
	if f, _ := reflect.TypeFor[payload.Envelope[string]]().FieldByName("After"); f.Tag != "json:\"after\" avro:\"after\"" {
		panic("payload.Envelope[string].After has the tag " + f.Tag)
	}
}

var _ payload.Format[string]
var _ func(_ payload.Format[string], b []byte) (string, error) = payload.Format[string].Decode
var _ func(_ payload.Format[string], v string) ([]byte, error) = payload.Format[string].Encode
var _ func(_ payload.Format[string], ctx context.Context, r kafkaio.Record) (string, error) = payload.Format[string].Value
var _ func(_ payload.Format[string], ctx context.Context, r kafkaio.Record) (string, error) = payload.Format[string].Key
var _ func(_ payload.Format[string], ctx context.Context, client *sr.Client, subject string) (payload.Format[string], error) = payload.Format[string].Registered
var _ func(_ payload.Format[string], ctx context.Context, r kafkaio.Record) (row model.KV[string, *string], err error) = payload.Format[string].Row
var _ func() payload.Format[string] = payload.JSON[string]
var _ func() payload.Format[*timestamppb.Timestamp] = payload.Protobuf[timestamppb.Timestamp, *timestamppb.Timestamp]
