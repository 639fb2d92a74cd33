package declared

// What 15d1c06 offered in package io/kafkaio.

import (
	"crypto/tls"
	"github.com/millrace/millrace/io/kafkaio"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/sink"
	"github.com/millrace/millrace/model/source"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl"
	"log/slog"
	"time"
)

var _ func(t time.Time) kafkaio.Start = kafkaio.At
var _ kafkaio.Cluster
var _ = func(x kafkaio.Cluster) kafkaio.Cluster {
	var f0 []string = x.Brokers
	var f1 string = x.ClientID
	var f2 *tls.Config = x.TLS
	var f3 []sasl.Mechanism = x.SASL
	return kafkaio.Cluster{Brokers: f0, ClientID: f1, TLS: f2, SASL: f3}
}
var _ func() kafkaio.Start = kafkaio.Committed
var _ func() kafkaio.Start = kafkaio.Earliest
var _ kafkaio.Gap
var _ func(kafkaio.Gap) string = kafkaio.Gap.String
var _ = func(x uint8) kafkaio.Gap { return kafkaio.Gap(x) }
var _ kafkaio.Gap = kafkaio.GapFails
var _ = map[bool]int{false: 0, kafkaio.GapFails == 0: 1} // its value
var _ kafkaio.Gap = kafkaio.GapToEarliest
var _ = map[bool]int{false: 0, kafkaio.GapToEarliest == 1: 1} // its value
var _ kafkaio.Gap = kafkaio.GapToLatest
var _ = map[bool]int{false: 0, kafkaio.GapToLatest == 2: 1} // its value
var _ func(kafkaio.Header) = func(kgo.RecordHeader) {}
var _ func() kafkaio.Start = kafkaio.Latest
var _ func(offsets map[string]map[int32]int64) kafkaio.Start = kafkaio.Offsets
var _ func(p *model.Pipeline, opts kafkaio.ReadOptions, more ...model.Option) model.PCollection[kafkaio.Record] = kafkaio.Read
var _ kafkaio.ReadOptions
var _ = func(x kafkaio.ReadOptions) kafkaio.ReadOptions {
	var f0 kafkaio.Cluster = x.Cluster
	var f1 []string = x.Topics
	var f2 string = x.Pattern
	var f3 map[string][]int32 = x.Partitions
	var f4 kafkaio.Start = x.Start
	var f5 time.Duration = x.RefreshEvery
	var f6 bool = x.ToEnd
	var f7 time.Time = x.Until
	var f8 bool = x.Uncommitted
	var f9 string = x.Group
	var f10 kafkaio.Gap = x.OnGap
	var f11 int64 = x.MaxBufferedBytes
	var f12 *slog.Logger = x.Logger
	return kafkaio.ReadOptions{Cluster: f0, Topics: f1, Pattern: f2, Partitions: f3, Start: f4, RefreshEvery: f5, ToEnd: f6, Until: f7, Uncommitted: f8, Group: f9, OnGap: f10, MaxBufferedBytes: f11, Logger: f12}
}
var _ kafkaio.Record
var _ = func(x kafkaio.Record) kafkaio.Record {
	var f0 string = x.Topic
	var f1 int32 = x.Partition
	var f2 int64 = x.Offset
	var f3 []byte = x.Key
	var f4 []byte = x.Value
	var f5 []kafkaio.Header = x.Headers
	return kafkaio.Record{Topic: f0, Partition: f1, Offset: f2, Key: f3, Value: f4, Headers: f5}
}
var _ func(opts kafkaio.WriteOptions) sink.Sink[kafkaio.Record] = kafkaio.Sink
var _ func(opts kafkaio.ReadOptions) source.Source[kafkaio.Record] = kafkaio.Source
var _ kafkaio.Start
var _ func(kafkaio.Start) string = kafkaio.Start.String
var _ func(c model.PCollection[kafkaio.Record], opts kafkaio.WriteOptions, more ...model.Option) = kafkaio.Write
var _ kafkaio.WriteOptions
var _ = func(x kafkaio.WriteOptions) kafkaio.WriteOptions {
	var f0 kafkaio.Cluster = x.Cluster
	var f1 string = x.Topic
	var f2 func(r *kafkaio.Record, n int) int = x.Partition
	var f3 bool = x.Upserts
	var f4 bool = x.AtLeastOnce
	var f5 time.Duration = x.TransactionTimeout
	var f6 string = x.Transactions
	return kafkaio.WriteOptions{Cluster: f0, Topic: f1, Partition: f2, Upserts: f3, AtLeastOnce: f4, TransactionTimeout: f5, Transactions: f6}
}
