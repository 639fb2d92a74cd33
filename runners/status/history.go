package status

import (
	"math"
	"strconv"
	"time"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners"
)

// A sampleHistory holds one sample per report for the last hour. It is frozen when the job ends.
type sampleHistory struct {
	samples []historySample
	// lastReport is the report from which the newest sample was taken.
	lastReport runners.Report
}

type historySample struct {
	at time.Time
	// intervalSeconds is the time since the previous sample. The counts cover that interval.
	intervalSeconds, elementsRead, elementsDropped, restarts float64
	// The following measurements are NaN if the report lacks them. They are in seconds, except for inputProgress.
	committedWatermarkLag, outputWatermarkLag, commitAge, checkpointDuration, inputProgress float64
	// keyGroups is the number of key groups that a Kafka-runner worker owns.
	keyGroups int
}

var missingMeasurement = math.NaN()

func hasEnded(s runners.State) bool {
	return s == runners.Finished || s == runners.Stopped || s == runners.Failed
}

func (h *sampleHistory) add(now time.Time, r runners.Report) {
	if hasEnded(h.lastReport.State) {
		return
	}
	s := historySample{
		at: now, committedWatermarkLag: watermarkLag(now, committedWatermark(r)), outputWatermarkLag: watermarkLag(now, outputWatermark(r)),
		commitAge: missingMeasurement, checkpointDuration: missingMeasurement, inputProgress: inputProgress(r), keyGroups: len(ownedKeyGroups(r)),
	}
	if at := lastCommitTime(r); !at.IsZero() {
		s.commitAge = now.Sub(at).Seconds()
	}
	if r.Checkpoints.Taken > 0 {
		s.checkpointDuration = r.Checkpoints.Last.Seconds()
	}
	before := h.lastReport
	if n := len(h.samples); n > 0 {
		s.intervalSeconds = now.Sub(h.samples[n-1].at).Seconds()
	} else if r.Elapsed < time.Minute {
		s.intervalSeconds = r.Elapsed.Seconds()
	} else {
		before = r // use the report as the baseline, because its counts cover an unknown interval
	}
	s.restarts = float64(max(0, r.Restart.Restarts-before.Restart.Restarts))
	if isJobRestart(before, r) {
		before = runners.Report{}
	}
	s.elementsRead = float64(max(0, elementsRead(r)-elementsRead(before)))
	s.elementsDropped = float64(max(0, r.ThisAttempt().Dropped()-before.ThisAttempt().Dropped()))
	h.lastReport, h.samples = r, append(h.samples, s)
	for now.Sub(h.samples[0].at) >= time.Hour {
		h.samples = h.samples[1:]
	}
}

// isJobRestart reports whether the counters were reset between two reports. A job that is waiting to restart still
// reports the counters of the failed attempt.
func isJobRestart(before, r runners.Report) bool {
	underWay := r.State == runners.Starting || r.State == runners.Running
	restarted := before.State == runners.Restarting || r.Restart.Restarts > before.Restart.Restarts
	return underWay && restarted || r.Restart.Restarts > 0 && r.Elapsed < before.Elapsed
}

// A historySummary is the history downsampled for the page: about sixty points, oldest first.
type historySummary struct {
	// Now and Since are the times of the newest and the oldest sample.
	Now   time.Time `json:"now"`
	Since time.Time `json:"since"`
	// PerSecond is the read throughput over the last ten seconds.
	PerSecond roundedFloat `json:"perSecond"`
	// Elements is the number of elements read during the whole history.
	Elements roundedFloat `json:"elements"`
	// Age is how many seconds before Now each point ends.
	Age []roundedFloat `json:"age"`
	// Values at the end of each point's interval.
	Behind         []roundedFloat `json:"behind"`
	ComputedBehind []roundedFloat `json:"computedBehind"`
	Progress       []roundedFloat `json:"progress"`
	KeyGroups      []roundedFloat `json:"keyGroups"`
	// Maximum values within each point's interval.
	MostBehind []roundedFloat `json:"mostBehind"`
	CommitAge  []roundedFloat `json:"commitAge"`
	Checkpoint []roundedFloat `json:"checkpoint"`
	// Read is the elements read per second in each point's interval. Dropped and Restarts are totals over the interval.
	Read     []roundedFloat `json:"read"`
	Dropped  []roundedFloat `json:"dropped"`
	Restarts []roundedFloat `json:"restarts"`
}

// A roundedFloat is encoded with at most three decimals, or as null if it is unknown.
type roundedFloat float64

// MarshalJSON implements [encoding/json.Marshaler].
func (n roundedFloat) MarshalJSON() ([]byte, error) {
	if x := float64(n); !math.IsNaN(x) && !math.IsInf(x, 0) {
		return strconv.AppendFloat(nil, math.Round(x*1000)/1000, 'f', -1, 64), nil
	}
	return []byte("null"), nil
}

func (h *sampleHistory) summary(now time.Time) historySummary {
	if len(h.samples) == 0 {
		return historySummary{Now: now, Since: now}
	}
	out := historySummary{Now: h.samples[len(h.samples)-1].at, Since: h.samples[0].at}
	step := pointInterval(out.Now.Sub(out.Since))
	// Align points to fixed times, so that lines do not jitter as they scroll.
	for rest := h.samples; len(rest) > 0; {
		end, n := rest[0].at.Truncate(step).Add(step), 1
		for n < len(rest) && rest[n].at.Before(end) {
			n++
		}
		out.addPoint(rest[:n])
		rest = rest[n:]
	}
	out.PerSecond = averageRate(h.samples[max(0, len(h.samples)-10):])
	return out
}

// pointInterval returns the interval between points, which is shorter for a recently started job.
func pointInterval(age time.Duration) time.Duration {
	for _, seconds := range []time.Duration{1, 2, 5, 10, 20, 30} {
		if step := seconds * time.Second; age <= 60*step {
			return step
		}
	}
	return time.Minute
}

func (out *historySummary) addPoint(samples []historySample) {
	last := samples[len(samples)-1]
	mostBehind, commitAge, checkpoint := missingMeasurement, missingMeasurement, missingMeasurement
	var dropped, restarts float64
	for _, s := range samples {
		mostBehind, commitAge, checkpoint = maxIgnoringNaN(mostBehind, s.committedWatermarkLag), maxIgnoringNaN(commitAge, s.commitAge), maxIgnoringNaN(checkpoint, s.checkpointDuration)
		dropped += s.elementsDropped
		restarts += s.restarts
		out.Elements += roundedFloat(s.elementsRead)
	}
	out.Age = append(out.Age, roundedFloat(out.Now.Sub(last.at).Seconds()))
	out.Behind = append(out.Behind, roundedFloat(last.committedWatermarkLag))
	out.ComputedBehind = append(out.ComputedBehind, roundedFloat(last.outputWatermarkLag))
	out.Progress = append(out.Progress, roundedFloat(last.inputProgress))
	out.KeyGroups = append(out.KeyGroups, roundedFloat(last.keyGroups))
	out.MostBehind = append(out.MostBehind, roundedFloat(mostBehind))
	out.CommitAge = append(out.CommitAge, roundedFloat(commitAge))
	out.Checkpoint = append(out.Checkpoint, roundedFloat(checkpoint))
	out.Read = append(out.Read, averageRate(samples))
	out.Dropped = append(out.Dropped, roundedFloat(dropped))
	out.Restarts = append(out.Restarts, roundedFloat(restarts))
}

// maxIgnoringNaN returns the larger value, ignoring NaN.
func maxIgnoringNaN(a, b float64) float64 {
	if math.IsNaN(a) || b > a {
		return b
	}
	return a
}

func averageRate(samples []historySample) roundedFloat {
	var read, seconds float64
	for _, s := range samples {
		read += s.elementsRead
		seconds += s.intervalSeconds
	}
	return roundedFloat(read / seconds) // unknown if no time has passed
}

// isSnapshotTime reports whether t is the Unix epoch, or within the microseconds that operators add or subtract. Rows of
// a table's initial snapshot have that time, which is a placeholder, so its distance from the clock is not a lag.
func isSnapshotTime(t model.Timestamp) bool {
	const epoch = model.Timestamp(0)
	return epoch.Add(-time.Second) < t && t < epoch.Add(time.Second)
}

func watermarkLag(now time.Time, watermark model.Timestamp) float64 {
	if watermark <= model.MinTimestamp || watermark >= model.EndOfGlobalWindow || isSnapshotTime(watermark) {
		return missingMeasurement
	}
	return (float64(now.UnixMicro()) - float64(watermark)) / 1e6
}
