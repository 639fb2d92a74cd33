package declared

// What 15d1c06 offered in package io/textio.

import (
	"github.com/millrace/millrace/io/compression"
	"github.com/millrace/millrace/io/textio"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/sink"
	"github.com/millrace/millrace/model/source"
	"time"
)

var _ textio.Line
var _ = func(a, b textio.Line) bool { return a == b }
var _ = func(x textio.Line) textio.Line {
	var f0 string = x.Text
	var f1 string = x.File
	var f2 int64 = x.Offset
	return textio.Line{Text: f0, File: f1, Offset: f2}
}
var _ func(pattern string, opts textio.Options) source.Source[textio.Line] = textio.LineSource
var _ textio.Options
var _ = func(x textio.Options) textio.Options {
	var f0 func(line string) model.Timestamp = x.EventTime
	var f1 time.Duration = x.OutOfOrderness
	var f2 compression.Format = x.Compression
	var f3 bool = x.AllowNoFiles
	var f4 int = x.MaxLineBytes
	var f5 int64 = x.MinSplitBytes
	return textio.Options{EventTime: f0, OutOfOrderness: f1, Compression: f2, AllowNoFiles: f3, MaxLineBytes: f4, MinSplitBytes: f5}
}
var _ func(p *model.Pipeline, pattern string, opts textio.Options, more ...model.Option) model.PCollection[string] = textio.Read
var _ func(p *model.Pipeline, pattern string, opts textio.Options, more ...model.Option) model.PCollection[textio.Line] = textio.ReadLines
var _ func(path string, opts textio.WriteOptions) sink.Sink[string] = textio.Sink
var _ func(pattern string, opts textio.Options) source.Source[string] = textio.Source
var _ func(c model.PCollection[string], path string, opts textio.WriteOptions, more ...model.Option) = textio.Write
var _ textio.WriteOptions
var _ = func(a, b textio.WriteOptions) bool { return a == b }
var _ = func(x textio.WriteOptions) textio.WriteOptions {
	var f0 bool = x.ChangeColumn
	var f1 string = x.Suffix
	var f2 int = x.Shards
	var f3 compression.Format = x.Compression
	var f4 bool = x.Overwrite
	return textio.WriteOptions{ChangeColumn: f0, Suffix: f1, Shards: f2, Compression: f3, Overwrite: f4}
}
