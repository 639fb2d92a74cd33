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
// default name. Later releases read the JSON encoding from running jobs, and so does the main class of a jar; see package
// flinkjar.
type jobIdentity struct {
	Name string `json:"name"`
	// Destinations has digests of the locations, because all users of the cluster can see them.
	Destinations []string `json:"destinations"`
	Unbounded    bool     `json:"unbounded,omitempty"`
	// Version is a digest of the executable, its own arguments and the pipeline.
	Version string `json:"version"`
	// Settings is a digest of the runner's settings that only a submission applies.
	Settings string `json:"settings"`
	// Savepoint is the one that the command has named. The job may have continued from later state.
	Savepoint string `json:"savepoint,omitempty"`
	// Submitter is the processToken of the submitting process, or "" if Flink has started the job by itself.
	Submitter string `json:"submitter,omitempty"`
	// Listen is the address of the workers in the submitting process, if it has any.
	Listen string `json:"listen,omitempty"`
}

var processToken = rand.Text()

func (j *job) identify() jobIdentity {
	r := &j.runner
	id := jobIdentity{Name: r.stableName(), Unbounded: hasUnboundedSource(j.plan), Savepoint: r.Savepoint, Submitter: processToken}
	settings := settingsOf(j.plan.Plan.Pipeline)
	var sources []string
	for _, n := range j.plan.Plan.Pipeline.Nodes() {
		location := engine.Describe(n)
		switch {
		case n.Class == model.Source:
			sources = append(sources, digestOf(cmp.Or(location, n.Name)))
		case location != "":
			id.Destinations = append(id.Destinations, digestOf(location))
		}
	}
	id.Version = digestOf(fmt.Sprintln(program.Identity(j.ctx), planFingerprint(j.plan), settings.Logic, sources, id.Destinations))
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

// choosesState reports whether a command names the state to restore, and is not merely a repetition of the command that has
// started an earlier run, as by a supervisor.
func (id jobIdentity) choosesState(earlier jobIdentity) bool {
	return id.Savepoint != "" && (id.Savepoint != earlier.Savepoint || id.Version != earlier.Version)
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
	return slices.ContainsFunc(id.Destinations, func(d string) bool { return slices.Contains(other.Destinations, d) })
}
