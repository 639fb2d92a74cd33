package outagewait

import (
	"fmt"
	"maps"
	"slices"
	"sync"

	"github.com/millrace/millrace/internal/runner/diagnostics"
	"github.com/millrace/millrace/internal/util/outage"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
)

// A History records the servers that have worked for a job. A wrong address causes the same errors as an outage, so a
// job waits only for those servers.
//
// It is a set of facts that only grows, and that a runner stores with the job's state:
//
//	reached db:5432    a source or sink has connected to the server
//	wrote db:5432      a sink has committed there, so the server is not a replica
//
// Connectors with the same address share their facts, because a sink may have had no output yet, and an edit may rename
// a transform. Without an address, a fact names the transform and its description.
//
// A History is safe for concurrent use. A nil History records nothing.
type History struct {
	connectors map[string]connector // by transform

	mu    sync.Mutex
	facts map[string]bool
}

// A connector is a source or sink.
type connector struct {
	outage.Endpoint
	server string // identifies the server in facts
	isSink bool
}

func (c connector) reached() string { return "reached " + c.server }
func (c connector) wrote() string   { return "wrote " + c.server }

// NewHistory returns an empty history, or nil if p is bounded and therefore never waits.
func NewHistory(p *model.Pipeline) *History {
	if !diagnostics.HasUnboundedSource(p) {
		return nil
	}
	h := &History{connectors: map[string]connector{}, facts: map[string]bool{}}
	for _, n := range p.Nodes() {
		switch spec := n.Spec.(type) {
		case interface{ Reads() any }:
			h.connectors[n.Name] = describe(n.Name, spec.Reads(), false)
		case interface{ Writes() any }:
			h.connectors[n.Name] = describe(n.Name, spec.Writes(), true)
		}
	}
	return h
}

func describe(transform string, sourceOrSink any, isSink bool) connector {
	c := connector{isSink: isSink}
	if client, ok := source.As[outage.Client](sourceOrSink); ok {
		c.Endpoint = client.Endpoint()
	}
	if c.Address != "" {
		c.server = c.Address
		return c
	}

	description := ""
	if described, ok := source.As[source.Described](sourceOrSink); ok {
		description = described.Describe()
	}
	c.server = fmt.Sprintf("%q %q", transform, description)
	return c
}

func (h *History) add(facts ...string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, fact := range facts {
		h.facts[fact] = true
	}
}

// Restore adds the facts that were stored with a job's state. Nil means that the state has no history, like that of
// earlier releases. The current addresses then count as having worked, so that such a job still starts during an outage.
func (h *History) Restore(facts []string) {
	if h == nil {
		return
	}
	h.add(facts...)
	if facts != nil {
		return
	}
	for _, c := range h.connectors {
		h.add(c.reached())
		if c.isSink {
			h.add(c.wrote())
		}
	}
}

// RecordContact records that a source has been read, or that a sink has been swept.
func (h *History) RecordContact(transform string) {
	if h == nil {
		return
	}
	if c, ok := h.connectors[transform]; ok && c.HasConnected == nil {
		h.add(c.reached())
	}
}

// RecordCommit records that a sink has committed output.
func (h *History) RecordCommit(transform string) {
	if h == nil {
		return
	}
	if c, ok := h.connectors[transform]; ok {
		h.add(c.reached(), c.wrote())
	}
}

// Facts returns the sorted facts to store. They are nil only for a nil History.
func (h *History) Facts() []string {
	if h == nil {
		return nil
	}
	for _, c := range h.connectors {
		if c.HasConnected != nil && c.HasConnected() {
			h.add(c.reached())
		}
	}

	h.mu.Lock()
	defer h.mu.Unlock()
	facts := slices.AppendSeq([]string{}, maps.Keys(h.facts))
	slices.Sort(facts)
	return facts
}

// HasWorked reports whether the server of a transform has worked in the way that the outage err now prevents. It is true
// for a transform that is not a connector, because the user has declared its outage.
func (h *History) HasWorked(transform string, err error) bool {
	if h == nil {
		return true
	}
	c, isConnector := h.connectors[transform]
	switch {
	case !isConnector:
		return true
	case c.isSink && outage.IsReadOnly(err):
		return slices.Contains(h.Facts(), c.wrote())
	}
	return slices.Contains(h.Facts(), c.reached())
}

// explain returns the failure err, whose cause is an outage of a server that has never worked, with its remedy.
func (h *History) explain(transform string, cause, err error) error {
	server := "its server"
	if address := h.connectors[transform].Address; address != "" {
		server = "the server at " + address
	}
	if outage.IsReadOnly(cause) {
		return fmt.Errorf("%w\n%s has never written to %s, which is read-only, so the job does not wait for it: "+
			"use the address of the primary, and start the job again with the same state; no row is lost", err, transform, server)
	}
	return fmt.Errorf("%w\n%s has never worked with %s, so the job does not wait for it: "+
		"correct the address or start the server, and start the job again with the same state; no row is lost", err, transform, server)
}
