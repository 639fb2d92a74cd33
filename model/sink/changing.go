package sink

// A Changing sink declares the changelog mode that it accepts. Other sinks accept only [Appends]. Writing
// unsupported changes to a sink is a construction error.
type Changing interface {
	// Changelog returns the changelog mode that the sink accepts. The second result names the sink option that enables
	// retractions, such as "WriteOptions.Upserts", for use in error messages. It is "" if there is no such option.
	Changelog() (takes Changelog, option string)
}

// A Changelog is a changelog mode: how a result may change after it is written. Results change in tables and in
// windows with several panes.
type Changelog uint8

const (
	// Appends means that every element is a permanent insert.
	Appends Changelog = iota
	// Upserts means that an element replaces the previous one with the same key. The sink must be [Keyed], and must let
	// the runner choose the number of shards. The writer receives a retraction only if no new value accompanies it, and
	// must then delete the key.
	Upserts
	// Retractions means that an element with Pane.Retraction removes an equal element written earlier. The writer
	// receives every retraction, before its replacement.
	Retractions
)

// A Keyed sink defines the primary key for upserts.
type Keyed[T any] interface {
	// AppendKey appends the key of an element to dst. Two keys are equal if their bytes are. It must be safe for
	// concurrent use.
	AppendKey(dst []byte, v *T) []byte
}
