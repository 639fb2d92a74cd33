package source

import "context"

// A Backlogged reader of an unbounded split can detect when it has read everything that existed at some moment. A drain
// uses this to read the backlog before it ends the input.
//
// For a reader that is not Backlogged, a drain reads until Read returns a positive [Status.ResumeAfter], or until the
// reader's [Progress] reaches the Total reported when the drain began. If that Total is 0, the drain reads nothing
// more.
type Backlogged interface {
	// MarkBacklog records where the split ends now. It must not change the reader's position.
	MarkBacklog(ctx context.Context) error
	// BacklogRead reports whether the reader has emitted all elements that existed at the call of MarkBacklog.
	BacklogRead() bool
}
