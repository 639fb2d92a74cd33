package sink

// An Exclusive sink must be the only writer of its target, because two sinks would overwrite each other. Two sinks
// with the same target are a construction error.
type Exclusive interface {
	// Target returns an identifier of the sink's destination, which is the same for all sinks that write there. It
	// returns "" if the destination can be shared.
	Target() string
}
