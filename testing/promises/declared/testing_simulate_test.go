package declared

// What 15d1c06 offered in package testing/simulate.

import (
	"context"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/testing/simulate"
	"testing"
	"time"
)

var _ func(t model.Timestamp, v string) simulate.Timed[string] = simulate.At[string]
var _ func(seed uint64) simulate.Option = simulate.From
var _ func(key func(string) string) simulate.OutputOption[string] = simulate.Latest[string]
var _ simulate.Option
var _ func(c model.PCollection[string], opts ...simulate.OutputOption[string]) = simulate.Output[string]
var _ simulate.OutputOption[string]
var _ func(f func(results []simulate.Result[string]) []string) simulate.OutputOption[string] = simulate.Reduce[string]
var _ func(schedule string) simulate.Option = simulate.Replay
var _ simulate.Result[string]
var _ = func(a, b simulate.Result[string]) bool { return a == b }
var _ = func(x simulate.Result[string]) simulate.Result[string] {
	var f0 string = x.Value
	var f1 model.Timestamp = x.Timestamp
	var f2 model.Window = x.Window
	var f3 model.Pane = x.Pane
	return simulate.Result[string]{Value: f0, Timestamp: f1, Window: f2, Pane: f3}
}
var _ = simulate.Rows[string] // its type has no name for users
var _ func(t testing.TB, build func(p *model.Pipeline), opts ...simulate.Option) = simulate.Run
var _ func(n int) simulate.Option = simulate.Seeds
var _ simulate.Stream[string]
var _ func(simulate.Stream[string]) bool = simulate.Stream[string].Bounded
var _ func(simulate.Stream[string]) = simulate.Stream[string].Concurrent
var _ func(simulate.Stream[string]) time.Duration = simulate.Stream[string].IdleAfter
var _ func(simulate.Stream[string], context.Context, int) ([]source.Split, error) = simulate.Stream[string].Splits
var _ func(_ simulate.Stream[string], _ context.Context, split source.Split) (source.Reader[string], error) = simulate.Stream[string].Open
var _ = func(x simulate.Stream[string]) simulate.Stream[string] {
	var f0 []simulate.Timed[string] = x.Events
	var f1 int = x.Partitions
	var f2 bool = x.Ends
	var f3 time.Duration = x.Idle
	return simulate.Stream[string]{Events: f0, Partitions: f1, Ends: f2, Idle: f3}
}
var _ simulate.Timed[string]
var _ = func(a, b simulate.Timed[string]) bool { return a == b }
var _ = func(x simulate.Timed[string]) simulate.Timed[string] {
	var f0 model.Timestamp = x.At
	var f1 string = x.Value
	return simulate.Timed[string]{At: f0, Value: f1}
}
var _ func(next func(p *model.Pipeline)) simulate.Option = simulate.Upgrade
