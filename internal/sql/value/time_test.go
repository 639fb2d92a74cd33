package value

import (
	"math/rand/v2"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/testutil/thorough"
)

func TestUTCParserAgreesWithParseTime(t *testing.T) {
	var p UTCParser
	random, at := rand.New(rand.NewPCG(1, 2)), time.Date(1969, 12, 31, 0, 0, 0, 0, time.UTC)
	for range thorough.Size(20_000, 200_000) {
		at = at.Add(time.Duration(random.Int64N(3e9)))
		text := []byte(at.Truncate([]time.Duration{1e3, 1e6, 1e9}[random.IntN(3)]).Format(time.RFC3339Nano))
		damaged := random.IntN(2) == 0
		if damaged {
			text[random.IntN(len(text))] = "012469:.-+ Z\x00"[random.IntN(13)]
		}
		local, offset, kind := ParseTime(string(text))
		if got, ok := p.Parse(string(text)); ok && (kind != TimestampTZ || got != local-offset) || !ok && !damaged {
			t.Fatalf("%q: got %d, %v; want %d, %v", text, got, ok, local-offset, kind)
		}
	}
}

func TestTimesAreFormattedAsByPackageTime(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	zone := time.FixedZone("", -(5*60+30)*60)
	for range 20_000 {
		micros := random.Int64N(20_000*365*Day) - 5_000*365*Day
		v := Value{N: FloorTo(micros, []int64{1, 10, 1000, 100_000, Second}[random.IntN(5)])}
		for got, want := range map[string]string{
			Format(Date.Type(), v, zone):                         v.Time().Format(time.DateOnly),
			Format(Timestamp.Type(), v, zone):                    v.Time().Format("2006-01-02 15:04:05.999999"),
			string(AppendJSON(nil, TimestampTZ.Type(), v, zone)): v.Time().In(zone).Format(`"2006-01-02T15:04:05.999999-07:00"`),
		} {
			if got != want {
				t.Fatalf("got %s, want %s", got, want)
			}
		}
	}
}
