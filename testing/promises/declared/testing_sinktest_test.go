package declared

// What 15d1c06 offered in package testing/sinktest.

import (
	"github.com/millrace/millrace/model/sink"
	"github.com/millrace/millrace/testing/sinktest"
	"testing"
)

var _ func(t testing.TB, elements []string, place func(testing.TB) sinktest.Place[string], opts ...sinktest.Option) = sinktest.Check[string]
var _ sinktest.Option
var _ sinktest.Place[string]
var _ = func(x sinktest.Place[string]) sinktest.Place[string] {
	var f0 func() sink.Sink[string] = x.Sink
	var f1 func() ([]string, error) = x.Read
	return sinktest.Place[string]{Sink: f0, Read: f1}
}
var _ func(n int) sinktest.Option = sinktest.Places
var _ func() sinktest.Option = sinktest.Zombies
