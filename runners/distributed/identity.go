package distributed

import (
	"cmp"
	"crypto/rand"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"slices"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/runner/program"
	"github.com/millrace/millrace/model"
)

// optionIdentity is the pipeline option with the JSON of a jobIdentity. Flink lists it as flinkIdentityParameter.
const (
	optionIdentity         = "millrace_identity"
	flinkIdentityParameter = "millraceIdentity"
)

// A jobIdentity lets a program recognize its job on Flink. The name alone does not suffice, because unrelated jobs share the
// default name. Later releases read the JSON encoding from running jobs.
type jobIdentity struct {
	Name string `json:"name"`
	// Sources and Destinations have digests of the locations, because all users of the cluster can see them.
	Sources      []string `json:"sources"`
	Destinations []string `json:"destinations"`
	// Version is a digest of the executable, its own arguments and the pipeline.
	Version string `json:"version"`
	// Settings is a digest of the runner's settings that only a submission applies.
	Settings  string `json:"settings"`
	Savepoint string `json:"savepoint,omitempty"`
	// Submitter is the processToken of the submitting process, or "" if Flink has started the job by itself.
	Submitter string `json:"submitter,omitempty"`
	// Listen is the address of the workers in the submitting process, if it has any.
	Listen string `json:"listen,omitempty"`
}

var processToken = rand.Text()

func (j *job) identify() jobIdentity {
	r := &j.runner
	id := jobIdentity{Name: r.stableName(), Savepoint: r.Savepoint, Submitter: processToken}
	settings := settingsOf(j.plan.Plan.Pipeline)
	for _, n := range j.plan.Plan.Pipeline.Nodes() {
		location := engine.Describe(n)
		switch {
		case n.Class == model.Source:
			id.Sources = append(id.Sources, digestOf(cmp.Or(location, n.Name)))
		case location != "":
			id.Destinations = append(id.Destinations, digestOf(location))
		}
	}
	id.Version = digestOf(fmt.Sprintln(program.Identity(j.ctx), planFingerprint(j.plan), settings.Logic, id.Sources, id.Destinations))
	id.Settings = digestOf(fmt.Sprintln(r.Workers, r.Listen, r.Options, r.CheckpointEvery, r.AllowDropped, r.AllowPartial, r.QuarantineDir))
	return id
}

func digestOf(text string) string {
	sum := sha256.Sum256([]byte(text))
	return fmt.Sprintf("%x", sum[:8])
}

func (id jobIdentity) encode() string {
	text, _ := json.Marshal(id) // strings always have an encoding
	return string(text)
}

// decodeIdentity returns the zero value for a job of an earlier release or of other software.
func decodeIdentity(text string) (id jobIdentity) {
	if json.Unmarshal([]byte(text), &id) != nil {
		return jobIdentity{}
	}
	return id
}

// isSameJob reports whether running both jobs would repeat output. Their versions may differ.
func (id jobIdentity) isSameJob(other jobIdentity) bool {
	if id.Name != other.Name {
		return false
	}
	if len(id.Destinations) == 0 {
		// One process may start several pipelines that differ only in their closures.
		return id.Version == other.Version && id.Submitter != other.Submitter
	}
	return intersects(id.Sources, other.Sources) && intersects(id.Destinations, other.Destinations)
}

func intersects(a, b []string) bool {
	return slices.ContainsFunc(a, func(s string) bool { return slices.Contains(b, s) })
}
