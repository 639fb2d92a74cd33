package declared

// What 15d1c06 offered in package io/csvio.

import (
	"github.com/millrace/millrace/io/compression"
	"github.com/millrace/millrace/io/csvio"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/sink"
	"github.com/millrace/millrace/model/source"
	"time"
)

var _ csvio.BadRow
var _ = func(a, b csvio.BadRow) bool { return a == b }
var _ = func(x csvio.BadRow) csvio.BadRow {
	var f0 string = x.File
	var f1 int = x.Line
	var f2 int = x.Column
	var f3 string = x.Field
	var f4 string = x.Raw
	var f5 string = x.Reason
	return csvio.BadRow{File: f0, Line: f1, Column: f2, Field: f3, Raw: f4, Reason: f5}
}
var _ csvio.Options[string]
var _ = func(x csvio.Options[string]) csvio.Options[string] {
	var f0 []string = x.Columns
	var f1 rune = x.Comma
	var f2 rune = x.Comment
	var f3 int = x.SkipLines
	var f4 []string = x.Null
	var f5 bool = x.LazyQuotes
	var f6 bool = x.TrimSpace
	var f7 bool = x.SingleLineRecords
	var f8 *time.Location = x.Zone
	var f9 func(string) model.Timestamp = x.EventTime
	var f10 time.Duration = x.OutOfOrderness
	var f11 compression.Format = x.Compression
	var f12 bool = x.AllowNoFiles
	var f13 int = x.MaxRecordBytes
	var f14 int64 = x.MinSplitBytes
	return csvio.Options[string]{Columns: f0, Comma: f1, Comment: f2, SkipLines: f3, Null: f4, LazyQuotes: f5, TrimSpace: f6, SingleLineRecords: f7, Zone: f8, EventTime: f9, OutOfOrderness: f10, Compression: f11, AllowNoFiles: f12, MaxRecordBytes: f13, MinSplitBytes: f14}
}
var _ func(p *model.Pipeline, pattern string, opts csvio.Options[string], more ...model.Option) model.PCollection[string] = csvio.Read[string]
var _ func(p *model.Pipeline, pattern string, opts csvio.Options[string], more ...model.Option) (model.PCollection[string], model.PCollection[csvio.BadRow]) = csvio.ReadWithDeadLetters[string]
var _ csvio.RowError
var _ func(*csvio.RowError) string = (*csvio.RowError).Error
var _ func(*csvio.RowError) error = (*csvio.RowError).Unwrap
var _ = func(a, b csvio.RowError) bool { return a == b }
var _ = func(x csvio.RowError) csvio.RowError {
	var f0 string = x.File
	var f1 int = x.Line
	var f2 int = x.Column
	var f3 string = x.Field
	var f4 string = x.Raw
	var f5 error = x.Err
	return csvio.RowError{File: f0, Line: f1, Column: f2, Field: f3, Raw: f4, Err: f5}
}
var _ func(path string, opts csvio.WriteOptions) sink.Sink[string] = csvio.Sink[string]
var _ func(pattern string, opts csvio.Options[string]) source.Source[string] = csvio.Source[string]
var _ func(c model.PCollection[string], path string, opts csvio.WriteOptions, more ...model.Option) = csvio.Write[string]
var _ csvio.WriteOptions
var _ = func(a, b csvio.WriteOptions) bool { return a == b }
var _ = func(x csvio.WriteOptions) csvio.WriteOptions {
	var f0 rune = x.Comma
	var f1 bool = x.NoHeader
	var f2 string = x.ChangeColumn
	var f3 *time.Location = x.Zone
	var f4 string = x.Suffix
	var f5 int = x.Shards
	var f6 compression.Format = x.Compression
	var f7 bool = x.Overwrite
	return csvio.WriteOptions{Comma: f0, NoHeader: f1, ChangeColumn: f2, Zone: f3, Suffix: f4, Shards: f5, Compression: f6, Overwrite: f7}
}
