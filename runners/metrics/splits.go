package metrics

import (
	"maps"
	"sync"
	"time"

	"github.com/millrace/millrace/runners"
)

// This file gives splits their series. Prometheus pays for each series that it has seen lately, and files have thousands
// of splits that come and go. So a limit for one scrape would not be enough.

const (
	// A source has so many places for splits with series, and some more for silent ones, which alarms should name.
	places, silentPlaces = 200, 50
	// placeKept is how long a place stays taken after its split was last seen.
	placeKept = time.Hour
)

// A listing knows which splits have places. Scrapes may use it at the same time.
type listing struct {
	mu   sync.Mutex
	seen map[string]map[string]time.Time // by source and split
}

// choose returns those of the splits that have a place, or get one.
func (l *listing) choose(source string, splits []runners.SplitReport, now time.Time) (listed []runners.SplitReport) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.seen == nil {
		l.seen = map[string]map[string]time.Time{}
	}
	seen := l.seen[source]
	if seen == nil {
		seen = map[string]time.Time{}
		l.seen[source] = seen
	}
	for _, x := range splits {
		if _, has := seen[x.ID]; has {
			seen[x.ID] = now
		}
	}
	maps.DeleteFunc(seen, func(_ string, at time.Time) bool { return now.Sub(at) > placeKept })
	for _, x := range splits {
		if _, has := seen[x.ID]; has || len(seen) < places || x.Silent && len(seen) < places+silentPlaces {
			seen[x.ID] = now
			listed = append(listed, x)
		}
	}
	return listed
}

// distinct joins splits that have one ID, since two series with the same labels would fail the whole scrape.
// The joined split is as far behind as the worse one.
func distinct(splits []runners.SplitReport) (list []runners.SplitReport) {
	at := make(map[string]int, len(splits))
	for _, x := range splits {
		i, twice := at[x.ID]
		if !twice {
			at[x.ID], list = len(list), append(list, x)
			continue
		}
		both := &list[i]
		both.Done, both.Total = min(both.Done, both.Total)+min(x.Done, x.Total), both.Total+x.Total // a Total of 0 is unknown
		both.Watermark, both.Idle, both.Silent = min(both.Watermark, x.Watermark), both.Idle && x.Idle, both.Silent || x.Silent
		if x.Last.Before(both.Last) {
			both.Last = x.Last
		}
	}
	return list
}

// positions sends how far the splits are that have a place, and returns these.
func (s samples) positions(src runners.SourceReport, l *listing, now time.Time) []runners.SplitReport {
	splits := distinct(src.Splits)
	listed := l.choose(src.Name, splits, now)
	for _, x := range listed {
		s.at(splitWatermark, x.Watermark, src.Name, x.ID)
		if x.Total > 0 {
			s.add(splitLag, float64(max(0, x.Total-x.Done)), src.Name, x.ID)
		}
		s.whether(splitIdle, x.Idle, src.Name, x.ID)
	}
	s.add(sourceUnlisted, float64(len(splits)-len(listed)), src.Name)
	return listed
}

func (s samples) splits(src runners.SourceReport, l *listing, now time.Time) {
	for _, x := range s.positions(src, l, now) {
		s.whether(splitSilent, x.Silent, src.Name, x.ID)
		s.when(splitLast, x.Last, src.Name, x.ID)
	}
	silent := 0
	for _, x := range src.Splits {
		if x.Silent {
			silent++
		}
	}
	s.add(sourceSilent, float64(silent), src.Name)
}
