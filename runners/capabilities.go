package runners

import (
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
)

// A Capability is a feature or guarantee that only some runners have. Every runner supports bounded input, windows,
// triggers, state, timers, side inputs and retractions. See docs/runners/capabilities.md.
type Capability string

// The capabilities.
const (
	UnboundedInput          Capability = "unbounded-input"          // sinks commit, and sources are acknowledged, while an endless job runs
	Inboxes                 Capability = "inboxes"                  // package io/inbox has storage
	BoundedTimeFilters      Capability = "bounded-time-filters"     // rows of a bounded input keep expiring after its end
	Recovery                Capability = "recovery"                 // an unbounded job resumes from its stored state after a failure
	WholeTransactions       Capability = "whole-transactions"       // a commit never divides a transaction of a source database
	CompleteCommits         Capability = "complete-commits"         // commits wait, and the job continues, while an SQL expression fails on a row
	EditDetection           Capability = "edit-detection"           // a resumed job detects changed Go functions downstream of a table
	MirrorCleanup           Capability = "mirror-cleanup"           // an exclusive mirror deletes rows that the result lacks
	Queries                 Capability = "queries"                  // the job is a [Querier]
	BoundedAcknowledgements Capability = "bounded-acknowledgements" // bounded sources are acknowledged
	Quarantine              Capability = "quarantine"               // an element on which user code fails can be skipped
	SinkQuarantine          Capability = "sink-quarantine"          // a row that a destination rejects can be skipped
	Savepoints              Capability = "savepoints"               // the [Job] takes savepoints
	Draining                Capability = "draining"                 // the [Job] can be drained
	LiveReports             Capability = "live-reports"             // the report of a running job has counts and watermarks
	ScriptedInput           Capability = "scripted-input"           // the scripts of package streamtest are played step by step
)

// Capabilities are the declaration of a runner.
type Capabilities struct {
	// Runner names the runner within a sentence, as in "the Kafka runner" or "Flink".
	Runner    string
	Supported []Capability
	// Remedies has the runner's own advice for capabilities that it lacks. It replaces the general advice.
	Remedies map[Capability]string
}

// Has reports whether all the given capabilities are supported.
func (c Capabilities) Has(all ...Capability) bool {
	for _, capability := range all {
		if !slices.Contains(c.Supported, capability) {
			return false
		}
	}
	return true
}

// An UnmetNeed is a capability that a transform needs, and that the runner lacks.
type UnmetNeed struct {
	Capability Capability `json:"capability"`
	// Transform is the transform's name, or its description in the terms of its SQL statement. Line is the source location
	// of the transform or statement, such as main.go:42.
	Transform string `json:"transform"`
	Line      string `json:"line"`
	// Text states what the runner lacks, and the consequence.
	Text   string `json:"text"`
	Remedy string `json:"remedy"`
	// Refused is set if the job cannot start. Otherwise the job runs with a weaker guarantee.
	Refused bool `json:"refused,omitempty"`
}

func (u UnmetNeed) String() string {
	return fmt.Sprintf("%s: %s: %s; %s", u.Line, u.Transform, u.Text, u.Remedy)
}

// UnmetNeeds are the result of comparing a pipeline with a runner.
type UnmetNeeds []UnmetNeed

// Err returns an error with a line for each need that prevents the job from starting, or nil.
func (list UnmetNeeds) Err() error {
	var errs []error
	for _, u := range list {
		if u.Refused {
			errs = append(errs, errors.New(u.String()))
		}
	}
	return errors.Join(errs...)
}

// Warn logs a warning for each need.
func (list UnmetNeeds) Warn(log *slog.Logger) {
	for _, u := range list {
		log.Warn(u.Text, "capability", string(u.Capability), "transform", u.Transform, "at", u.Line, "to do", u.Remedy)
	}
}

// Explain returns a plan's description followed by the needs, or else the error of [UnmetNeeds.Err].
func (list UnmetNeeds) Explain(plan string) (string, error) {
	if err := list.Err(); err != nil {
		return "", err
	}
	var b strings.Builder
	b.WriteString(plan)
	if len(list) > 0 {
		b.WriteString("\nweaker on this runner\n")
	}
	for _, u := range list {
		fmt.Fprintf(&b, "  %v\n", u)
	}
	return b.String(), nil
}
