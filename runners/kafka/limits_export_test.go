package kafka

import "github.com/millrace/millrace/runners"

// SourceShare returns the fraction of the first stage's limits that is allocated to this worker.
func SourceShare(of runners.Job) float64 {
	j := of.(*job)
	j.mu.Lock()
	defer j.mu.Unlock()
	if j.session == nil {
		return 0
	}
	return j.session.rateLimitShares[0].Fraction()
}
