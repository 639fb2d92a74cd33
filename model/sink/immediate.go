package sink

// An Immediate sink makes output visible without waiting for Commit if the job has no state directory ([Shard.Owner]
// is ""). Such a job commits only at the end of its input, which may never come.
type Immediate interface {
	// Immediate reports whether the sink makes output visible without a Commit in such a job.
	Immediate() bool
}
