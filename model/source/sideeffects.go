package source

// A SideEffecting source declares whether reading it is safe while another job reads the same input. This matters for a
// rehearsal, which is a trial run (see docs/operations/rehearsal.md). A rehearsal never calls Acknowledge, and rejects
// a source if reading it has side effects.
//
// A [Forgetful] or [Acknowledging] source that does not implement this interface is assumed to have side effects.
// Other sources are assumed to have none.
type SideEffecting interface {
	// ReadSideEffects returns a short, readable description of what listing, opening or reading splits changes in
	// the external system, or "" if they neither consume input nor disturb another reader.
	ReadSideEffects() string
}
