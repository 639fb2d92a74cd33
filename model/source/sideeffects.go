package source

// A SideEffecting source declares whether reading it is safe while another job reads the same input. This matters for a
// rehearsal, which is a trial run (see docs/operations/rehearsal.md). A rehearsal never calls Acknowledge. If reading
// a source has side effects, the rehearsal does not open it, and runs without new input from it.
//
// A rehearsal rejects a source that is not replayable, and an [Acknowledging] source that does not implement this
// interface. Other sources are assumed to have no side effects.
type SideEffecting interface {
	// ReadSideEffects returns a short, readable description of what listing, opening or reading splits changes in
	// the external system, or "" if they neither consume input nor disturb another reader.
	ReadSideEffects() string
}
