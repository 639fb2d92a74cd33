package versions

import (
	"slices"

	"github.com/millrace/millrace/internal/sinkcontract/mirror"
	"github.com/millrace/millrace/internal/upgrade"
)

// This file records the destinations of mirrors.

// A Destination identifies the external table of a mirror. See [mirror.Destination].
type Destination struct {
	Location string `json:"location"`
	Server   string `json:"server,omitempty"`
	// Key is sorted, because the order of the columns does not matter.
	Key []string `json:"key,omitempty"`
}

func (d Destination) String() string {
	if d.Server == "" {
		return mirror.Describe(d.Location, d.Key)
	}
	return mirror.Describe(d.Location+" on "+d.Server, d.Key)
}

// hasLocationOf reports whether two destinations are the same table. An unknown server matches any other.
func (d Destination) hasLocationOf(other Destination) bool {
	return d.Location == other.Location && (d.Server == other.Server || d.Server == "" || other.Server == "")
}

func destinationOf(d *upgrade.Destination) Destination {
	return Destination{Location: d.Location, Server: d.Server, Key: upgrade.SortedSet(slices.Clone(d.Key))}
}
