package source

import "context"

// An Acknowledging source tells others how far its elements are processed. A queue may then
// forget them. A consumer group of Kafka shows people how far the run is.
type Acknowledging interface {
	// Acknowledges reports whether the source wants to be told. A wrapper knows only when it is
	// asked.
	Acknowledges() bool
	// Acknowledge gets splits as [Reader.Position] has returned them. Everything before these
	// positions is processed, and the results are committed: it is read again only if somebody
	// starts from an older checkpoint. A split that was read to its end comes once more, with its
	// last position.
	//
	// The direct runner calls Acknowledge after each checkpoint, and the next one waits for it.
	// Without a state directory, it calls it at the end of the run. The log has its errors; the
	// next checkpoint tells the same again.
	//
	// On the runner on Kafka, each key group calls it for its own splits, so calls run at the same
	// time, and in several processes. A call follows a committed step, at most every five seconds
	// unless a split has ended or the process stops. The elements are then safe in the runner's
	// topics and are not read again, but their results may still be on their way.
	Acknowledge(ctx context.Context, left []Split) error
}
