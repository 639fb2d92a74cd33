package diagnostics

import "time"

// A burstRateEstimator measures a counter that increases only when windows fire. A plain ten-second rate of such a
// counter would be 0 most of the time.
type burstRateEstimator struct {
	previousEnd counterValue // the end of the previous burst, or the first observation
	burstStart  time.Time    // the start of the latest burst
	last        counterValue // the latest increase
}

// update records the counter's value and returns its rate. If the counter increases in bursts, the rate is the size of
// the latest burst divided by the time between bursts, and decays once the next burst is overdue. Otherwise update
// returns the steady argument, which is the ordinary ten-second rate.
func (b *burstRateEstimator) update(now time.Time, n int64, steady float64) float64 {
	switch {
	case b.last.at.IsZero() || n < b.last.n:
		*b = burstRateEstimator{last: counterValue{now, n}}
	case n > b.last.n:
		if now.Sub(b.last.at) > rateWindow {
			b.previousEnd, b.burstStart = b.last, now
		}
		b.last = counterValue{now, n}
	}
	if b.burstStart.IsZero() || b.last.at.Sub(b.burstStart) >= rateWindow {
		return steady
	}
	period := max(b.last.at.Sub(b.previousEnd.at), now.Sub(b.last.at))
	return float64(b.last.n-b.previousEnd.n) / period.Seconds()
}
