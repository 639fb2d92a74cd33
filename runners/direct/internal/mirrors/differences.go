package mirrors

import (
	"encoding/json"
	"fmt"
	"slices"

	"github.com/millrace/millrace/internal/runner/rebuild"
	"github.com/millrace/millrace/internal/sinkcontract/mirror"
	"github.com/millrace/millrace/internal/state/msglog"
	"github.com/millrace/millrace/internal/upgrade/describe"
	"github.com/millrace/millrace/internal/util/plural"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners"
)

// This file decides what the result of a comparison means for the job.

// judge records the result of a comparison, and returns an error if the destination is wrong.
func (c *Comparer) judge(m *mirrorState, result rebuild.Comparison, isFinal bool) error {
	n := m.input.Node
	location := m.destination.Location
	if result.Collision != nil {
		return c.judgeCollision(m, result.Collision, isFinal)
	}

	switch {
	case result.Surplus == 0 && result.Missing == 0:
		m.record.Unverified = false
		m.hadCollision = false
		m.record.Restored = false
		c.Log.Info("a mirror's destination has the same keys as the result", "sink", n.Name, "destination", location)
	case m.record.Restored && !isFinal && readsInbox(n):
		c.reportDoubt(m, result, "the senders may still repeat the messages that followed the restored checkpoint")
	case result.Surplus == 0 && c.Quarantines:
		c.reportDoubt(m, result, "the missing rows may be in quarantine")
	case result.Surplus == 0:
		return mirror.Errorf(n, "%s lacks %s of the result; %s; if other writers may delete rows, %s",
			location, plural.Format(result.Missing, "row"), rewriteAdvice(n, isFinal), m.destination.SharedAdvice())
	default:
		return mirror.Errorf(n, "%s has %s that the result lacks, such as the one with key %s; %s; to keep such rows, %s",
			location, plural.Format(result.Surplus, "row"), result.Example, c.deletionAdvice(m, result, isFinal), m.destination.SharedAdvice())
	}
	m.pending = false
	return nil
}

// judgeCollision returns an error if rows keep sharing a stored key. They may share it while it passes from one to the other.
func (c *Comparer) judgeCollision(m *mirrorState, collision *rebuild.Collision, isFinal bool) error {
	if !isFinal && !m.hadCollision {
		m.hadCollision = true
		m.retryAt = c.Host.Now().Add(comparisonRetryDelay)
		return nil
	}
	return mirror.Errorf(m.input.Node, "two rows have the same key in %s, which stores it as %s: %s and %s; "+
		"use a longer key or a column type that distinguishes them, or keep one row for each key, as DISTINCT ON does in SQL",
		mirror.Describe(m.destination.Location, m.destination.Key), collision.Key, formatKey(m.destination, collision.Rows[0]), formatKey(m.destination, collision.Rows[1]))
}

// formatKey shows the key of a row, or else the whole row.
func formatKey(d *mirror.Destination, row any) string {
	if d.FormatKey != nil {
		return d.FormatKey(row)
	}
	text, err := json.Marshal(row)
	if err != nil {
		return fmt.Sprintf("%.500v", row)
	}
	return fmt.Sprintf("%.500s", text)
}

// readsInbox reports whether n depends on a source whose senders, and not the job, decide when to repeat a message.
func readsInbox(n *model.Node) bool {
	return slices.ContainsFunc(describe.UpstreamNodes(n), func(from *model.Node) bool { return msglog.SourceOf(from) != nil })
}

// reportDoubt marks a mirror as unverified because of differences that may be right. Each start compares it again.
func (c *Comparer) reportDoubt(m *mirrorState, result rebuild.Comparison, reason string) {
	text := fmt.Sprintf("%s has %s that the result lacks, and lacks %s of the result; %s",
		m.destination.Location, plural.Format(result.Surplus, "row"), plural.Format(result.Missing, "row"), reason)
	c.Log.Warn("a result may differ from that of a run from scratch", "name", m.input.Node.Name, "unverified", text)
	c.Report(runners.UnverifiedReport{Name: m.input.Node.Name, Text: text})
}

// rewriteAdvice returns the instruction that makes sink n receive all rows again.
func rewriteAdvice(n *model.Node, isFinal bool) string {
	if isFinal {
		return "run the job again with new state, which writes all rows"
	}
	return fmt.Sprintf("start once with -rebuild %q, which writes all rows again", n.Name)
}

// deletionAdvice returns the reason why surplus rows were not deleted, and the way to delete them.
func (c *Comparer) deletionAdvice(m *mirrorState, result rebuild.Comparison, isFinal bool) string {
	n := m.input.Node
	declare := "set " + m.destination.DeclareExclusive
	if other := c.findOtherWriter(m); other != "" {
		return other + " also writes to a table of this name, so the job deletes nothing; combine the two results in one sink, or delete any stale rows yourself"
	}

	rewrite := rewriteAdvice(n, isFinal)
	if !m.record.Exclusive {
		rewrite = declare + ", and " + rewrite
	}
	switch {
	case m.record.Restored:
		return "they may come from input that this state has not read, as after a restore or an early stop; to delete them, " + rewrite
	case result.Missing > 0:
		return fmt.Sprintf("it also lacks %s of the result, so the job deletes nothing; delete them yourself, or %s", plural.Format(result.Missing, "row"), rewrite)
	case m.record.Exclusive:
		return "the destination ignored their deletion; check its triggers and row-level permissions, and start again"
	}
	return "declare its ownership and start again: if only this job writes there, " + declare + ", which deletes them"
}
