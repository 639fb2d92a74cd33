package source_test

import (
	"testing"
	"time"

	"github.com/millrace/millrace/model/source"
)

// connector is an unbounded source of events that have happened elsewhere.
type connector struct{ events }

func (connector) Bounded() bool { return false }
func (connector) External()     {}

// generator is an unbounded source with a clock of its own.
type generator struct{ events }

func (generator) Bounded() bool { return false }

func TestOnlyConnectorsIgnoreTimesFarAheadByDefault(t *testing.T) {
	const hour, now, year2000, year2099 = 3600, 1_800_000_000, 946_684_800, 4_070_908_800
	for _, c := range []struct {
		name        string
		source      source.Source[int]
		watermarks  source.Watermarks
		clock, want int
	}{
		{"a wrong year", connector{events{now, year2099, now + 1}}, source.Monotonic(), now, now + 1},
		{"two days ahead", connector{events{now, now + 48*hour}}, source.Monotonic(), now, now},
		{"a wrong time zone", connector{events{now + 14*hour}}, source.Monotonic(), now, now + 14*hour},
		{"a simulated clock", connector{events{now, year2099}}, source.Monotonic(), year2000, now},
		{"no limit", connector{events{now, year2099}}, source.Monotonic().MaxAhead(0), now, year2099},
		{"a chosen limit", connector{events{now, now + 2*hour}}, source.Monotonic().MaxAhead(time.Hour), now, now},
		{"a generator", generator{events{now, year2099}}, source.Monotonic(), now, year2099},
	} {
		src := source.WithEventTime(c.source, seconds, c.watermarks)
		r := open(t, src, onlySplit(t, src))
		if clocked, ok := r.(source.Clocked); ok {
			clocked.AdvanceProcessingTime(seconds(c.clock))
		}
		if _, err := r.Read(t.Context(), 10, discardElement); err != nil {
			t.Fatal(err)
		}
		if got := r.Watermark(); got != seconds(c.want) {
			t.Errorf("%s: the watermark is %v, want %v", c.name, got, seconds(c.want))
		}
	}
}
