package diagnostics

import "time"

// A burstRateEstimator measures a counter that increases only when windows fire. A plain ten-second rate of such a
// counter would be 0 most of the time.
type burstRateEstimator struct {
	previousBurstEnd counterValue // the end of the previous burst, or the first observation
	burstStart       time.Time    // the start of the latest burst
	lastIncrease     counterValue // the latest increase
}

// update records the counter's value and returns its rate. If the counter increases in bursts, the rate is the size of
// the latest burst divided by the time between bursts, and decays once the next burst is overdue. Otherwise update
// returns steadyRate, which is the ordinary ten-second rate.
func (b *burstRateEstimator) update(now time.Time, n int64, steadyRate float64) float64 {
	switch {
	case b.lastIncrease.at.IsZero() || n < b.lastIncrease.n:
		*b = burstRateEstimator{lastIncrease: counterValue{now, n}}
	case n > b.lastIncrease.n:
		if now.Sub(b.lastIncrease.at) > rateWindow {
			b.previousBurstEnd, b.burstStart = b.lastIncrease, now
		}
		b.lastIncrease = counterValue{now, n}
	}
	if b.burstStart.IsZero() || b.lastIncrease.at.Sub(b.burstStart) >= rateWindow {
		return steadyRate
	}
	period := max(b.lastIncrease.at.Sub(b.previousBurstEnd.at), now.Sub(b.lastIncrease.at))
	return float64(b.lastIncrease.n-b.previousBurstEnd.n) / period.Seconds()
}
