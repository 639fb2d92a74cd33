package source

// A Tailing source starts at the latest position, so its initial splits depend on when [Source.Splits] is called. The
// direct runner starts a checkpoint before it reads these splits. If the job fails before that checkpoint completes, it
// restarts at a later position and misses the elements in between.
type Tailing interface {
	// Tails reports whether the source starts at the latest position.
	Tails() bool
}
