package source

import "context"

// A Backlogged reader of an unbounded split can detect when it has read everything that existed at some moment. A drain
// uses this to read the backlog before it ends the input.
//
// For other readers, a drain reads until Read returns a ResumeAfter, or until [Progress] reaches the Total that it had
// when the drain began. If Total is 0, it reads nothing more.
type Backlogged interface {
	// MarkBacklog records where the split ends now. It must not change the reader's position.
	MarkBacklog(ctx context.Context) error
	// BacklogRead reports whether the reader has emitted all elements that existed at the call of MarkBacklog.
	BacklogRead() bool
}
