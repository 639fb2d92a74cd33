package pipeline

import (
	"testing"

	"github.com/millrace/millrace/testing/nexmark"
	"github.com/millrace/millrace/testing/sourcetest"
)

func TestEventsSatisfyTheSourceContract(t *testing.T) {
	want := make([]nexmark.Event, nexmark.CycleLength+5) // exceeds one cycle, so that a person event follows a bid
	for i := range want {
		nexmark.At(int64(i), &want[i])
	}
	sourcetest.Check(t, Events(int64(len(want))), want)
}
