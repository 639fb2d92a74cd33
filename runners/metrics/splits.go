package metrics

import (
	"maps"
	"sync"
	"time"

	"github.com/millrace/millrace/runners"
)

// This file exports per-split series. Prometheus stores every recently seen series, and file sources have thousands
// of short-lived splits, so cardinality is limited over time and not just per scrape.

const (
	// At most maxSplitsWithSeries splits of a source have their own series. Up to maxExtraSilentSplits additional splits
	// get series if they hold back the watermark without delivering elements, so that alerts can name them.
	maxSplitsWithSeries, maxExtraSilentSplits = 200, 50
	// splitSeriesTTL is how long a split counts toward the series limit after it was last reported.
	splitSeriesTTL = time.Hour
)

// A splitSeriesLimiter limits the number of splits that have their own series. It is safe for concurrent scrapes.
type splitSeriesLimiter struct {
	mu   sync.Mutex
	seen map[string]map[string]time.Time // by source and split
}

// selectSplits returns the splits that get their own series. It admits new splits while the source is below its limit.
func (l *splitSeriesLimiter) selectSplits(source string, splits []runners.SplitReport, now time.Time) (listed []runners.SplitReport) {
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
		if _, ok := seen[x.ID]; ok {
			seen[x.ID] = now
		}
	}
	maps.DeleteFunc(seen, func(_ string, at time.Time) bool { return now.Sub(at) > splitSeriesTTL })
	for _, x := range splits {
		if _, ok := seen[x.ID]; ok || len(seen) < maxSplitsWithSeries || x.Silent && len(seen) < maxSplitsWithSeries+maxExtraSilentSplits {
			seen[x.ID] = now
			listed = append(listed, x)
		}
	}
	return listed
}

// mergeDuplicateSplits merges splits with the same ID, because duplicate label sets would fail the whole scrape. The merged
// split has the worse progress of the two.
func mergeDuplicateSplits(splits []runners.SplitReport) (list []runners.SplitReport) {
	at := make(map[string]int, len(splits))
	for _, x := range splits {
		i, isDuplicate := at[x.ID]
		if !isDuplicate {
			at[x.ID], list = len(list), append(list, x)
			continue
		}
		merged := &list[i]
		merged.Done, merged.Total = min(merged.Done, merged.Total)+min(x.Done, x.Total), merged.Total+x.Total // a Total of 0 is unknown
		merged.Watermark, merged.Idle, merged.Silent = min(merged.Watermark, x.Watermark), merged.Idle && x.Idle, merged.Silent || x.Silent
		if x.Last.Before(merged.Last) {
			merged.Last = x.Last
		}
	}
	return list
}

// exportSplitPositions exports progress metrics for the splits within the series limit, and returns those splits.
func (s sampleWriter) exportSplitPositions(src runners.SourceReport, l *splitSeriesLimiter, now time.Time) []runners.SplitReport {
	splits := mergeDuplicateSplits(src.Splits)
	listed := l.selectSplits(src.Name, splits, now)
	for _, x := range listed {
		s.addWatermark(splitWatermark, x.Watermark, src.Name, x.ID)
		if x.Total > 0 {
			s.add(splitLag, float64(max(0, x.Total-x.Done)), src.Name, x.ID)
		}
		s.addBool(splitIdle, x.Idle, src.Name, x.ID)
	}
	s.add(sourceSplitsWithoutSeries, float64(len(splits)-len(listed)), src.Name)
	return listed
}

func (s sampleWriter) exportSplits(src runners.SourceReport, l *splitSeriesLimiter, now time.Time) {
	for _, x := range s.exportSplitPositions(src, l, now) {
		s.addBool(splitSilent, x.Silent, src.Name, x.ID)
		s.addTime(splitLastElementTime, x.Last, src.Name, x.ID)
	}
	silent := 0
	for _, x := range src.Splits {
		if x.Silent {
			silent++
		}
	}
	s.add(sourceSilentSplits, float64(silent), src.Name)
}
