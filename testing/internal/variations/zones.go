package variations

import (
	"fmt"
	"time"
)

const zoneRemedy = "a function uses the machine's time zone, as the results of time.Unix, time.UnixMilli, time.Now and Time.Local do; call UTC, or In with a zone from time.LoadLocation, before you format or encode a time, or take its date or hour"

// otherZones are more than a day apart, so that every instant has another date in one of them than on the machine. Their minutes
// differ too.
var otherZones = []*time.Location{
	time.FixedZone("UTC+13:45", (13*60+45)*60),
	time.FixedZone("UTC-11:30", -(11*60+30)*60),
}

// inOtherZones replaces time.Local, which belongs to the whole process. Another process could have its own zone, but would have
// to repeat TestMain and the test, with all their side effects.
func (c *checker) inOtherZones() (report error) {
	whileAlone(func() {
		defer setLocal(time.Local)
		for _, zone := range otherZones {
			setLocal(zone)
			report = c.try(variation{circumstance: fmt.Sprintf("on a machine in the time zone %v", zone), remedy: zoneRemedy, steps: c.Steps})
			if report != nil {
				return
			}
		}
	})
	return report
}

// setLocal is hidden from the race detector, because nothing can order it with the calls of time.Now in background goroutines,
// such as those of timers. They read one word, which points to either of two complete zones.
//
//go:norace
//go:noinline
func setLocal(zone *time.Location) { time.Local = zone }
