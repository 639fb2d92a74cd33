package declared

// What 15d1c06 offered in package model/sink.

import (
	"context"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/sink"
)

var _ sink.Changelog = sink.Appends
var _ = map[bool]int{false: 0, sink.Appends == 0: 1} // its value
var _ sink.Changelog
var _ = func(x uint8) sink.Changelog { return sink.Changelog(x) }
var _ sink.Changing
var _ func(sink.Changing) (takes sink.Changelog, option string) = sink.Changing.Changelog

type modelSinkStub1 struct{}

func (modelSinkStub1) Changelog() (takes sink.Changelog, option string) { panic(0) }

var _ sink.Changing = modelSinkStub1{} // a user's own
var _ sink.Committable
var _ = func(x sink.Committable) sink.Committable {
	var f0 sink.Shard = x.Shard
	var f1 []byte = x.Data
	return sink.Committable{Shard: f0, Data: f1}
}
var _ sink.Described
var _ func(sink.Described) string = sink.Described.Describe

type modelSinkStub2 struct{}

func (modelSinkStub2) Describe() string { panic(0) }

var _ sink.Described = modelSinkStub2{} // a user's own
var _ sink.Exclusive
var _ func(sink.Exclusive) string = sink.Exclusive.Target

type modelSinkStub3 struct{}

func (modelSinkStub3) Target() string { panic(0) }

var _ sink.Exclusive = modelSinkStub3{} // a user's own
var _ sink.Gone
var _ func(*sink.Gone) string = (*sink.Gone).Error
var _ = func(x sink.Gone) sink.Gone {
	var f0 []string = x.Things
	var f1 bool = x.Lost
	return sink.Gone{Things: f0, Lost: f1}
}
var _ sink.Immediate
var _ func(sink.Immediate) bool = sink.Immediate.Immediate

type modelSinkStub4 struct{}

func (modelSinkStub4) Immediate() bool { panic(0) }

var _ sink.Immediate = modelSinkStub4{} // a user's own
var _ sink.Keyed[string]
var _ func(_ sink.Keyed[string], dst []byte, v *string) []byte = sink.Keyed[string].AppendKey

type modelSinkStub5 struct{}

func (modelSinkStub5) AppendKey(dst []byte, v *string) []byte { panic(0) }

var _ sink.Keyed[string] = modelSinkStub5{} // a user's own
var _ sink.Repeating
var _ func(sink.Repeating) string = sink.Repeating.Repeats

type modelSinkStub6 struct{}

func (modelSinkStub6) Repeats() string { panic(0) }

var _ sink.Repeating = modelSinkStub6{} // a user's own
var _ sink.Changelog = sink.Retractions
var _ = map[bool]int{false: 0, sink.Retractions == 2: 1} // its value
var _ sink.Shard
var _ = func(a, b sink.Shard) bool { return a == b }
var _ = func(x sink.Shard) sink.Shard {
	var f0 int = x.Index
	var f1 int = x.Of
	var f2 bool = x.Resumed
	var f3 uint64 = x.FirstPrepare
	var f4 string = x.Owner
	return sink.Shard{Index: f0, Of: f1, Resumed: f2, FirstPrepare: f3, Owner: f4}
}
var _ sink.Sharded
var _ func(sink.Sharded) int = sink.Sharded.Shards

type modelSinkStub7 struct{}

func (modelSinkStub7) Shards() int { panic(0) }

var _ sink.Sharded = modelSinkStub7{} // a user's own
var _ sink.Sink[string]
var _ func(_ sink.Sink[string], ctx context.Context, prepared []sink.Committable) error = sink.Sink[string].Abort
var _ func(_ sink.Sink[string], ctx context.Context, prepared []sink.Committable) error = sink.Sink[string].Commit
var _ func(_ sink.Sink[string], ctx context.Context, s sink.Shard) (sink.Writer[string], error) = sink.Sink[string].Open

type modelSinkStub8 struct{}

func (modelSinkStub8) Abort(ctx context.Context, prepared []sink.Committable) error        { panic(0) }
func (modelSinkStub8) Commit(ctx context.Context, prepared []sink.Committable) error       { panic(0) }
func (modelSinkStub8) Open(ctx context.Context, s sink.Shard) (sink.Writer[string], error) { panic(0) }

var _ sink.Sink[string] = modelSinkStub8{} // a user's own
var _ sink.Sweeper
var _ func(_ sink.Sweeper, ctx context.Context, owner string) (int, error) = sink.Sweeper.Sweep

type modelSinkStub9 struct{}

func (modelSinkStub9) Sweep(ctx context.Context, owner string) (int, error) { panic(0) }

var _ sink.Sweeper = modelSinkStub9{} // a user's own
var _ sink.Changelog = sink.Upserts
var _ = map[bool]int{false: 0, sink.Upserts == 1: 1} // its value
var _ sink.Validator
var _ func(sink.Validator) error = sink.Validator.Validate

type modelSinkStub10 struct{}

func (modelSinkStub10) Validate() error { panic(0) }

var _ sink.Validator = modelSinkStub10{} // a user's own
var _ sink.Writer[string]
var _ func(sink.Writer[string]) error = sink.Writer[string].Close
var _ func(_ sink.Writer[string], ctx context.Context) ([]byte, error) = sink.Writer[string].Prepare
var _ func(_ sink.Writer[string], ctx context.Context, v *string, m *model.Meta) error = sink.Writer[string].Write

type modelSinkStub11 struct{}

func (modelSinkStub11) Close() error                                              { panic(0) }
func (modelSinkStub11) Prepare(ctx context.Context) ([]byte, error)               { panic(0) }
func (modelSinkStub11) Write(ctx context.Context, v *string, m *model.Meta) error { panic(0) }

var _ sink.Writer[string] = modelSinkStub11{} // a user's own
