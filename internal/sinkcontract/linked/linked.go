// Package linked is the contract between a runner and the sinks whose tables may be linked by foreign keys.
//
// If an order moves to a new customer and the former customer is deleted, no order of separate commits is right: the order
// needs its new customer first, and the deletion must follow the move, or it cascades to the order.
//
// Invariant: a commit includes every sink whose rows its deletions could remove, so that it can prevent that.
package linked

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"github.com/millrace/millrace/internal/sinkcontract/pending"
	"github.com/millrace/millrace/internal/sinkcontract/rejection"
	"github.com/millrace/millrace/model"
)

// A Sink can commit together with others of its kind, and reads its output one committable at a time. The committables
// contain all of that output, so it needs no Abort.
type Sink interface {
	// Links returns the foreign keys from the tables of the other given sinks to this sink's table.
	Links(ctx context.Context, sinks []Sink) ([]Link, error)
	// CommitTogether replaces the Commit of the sinks of all parts. It puts temporary files in tempDir, or in the system's
	// directory if that is "".
	CommitTogether(ctx context.Context, parts []Part, tempDir string) error
}

// A Part is the share of one sink in a commit. It may have no output.
type Part struct {
	Sink       Sink
	Output     []pending.Output
	Quarantine rejection.Quarantine
}

// A Link is a foreign key between the tables of two sinks.
type Link struct {
	// Child is the index of the sink whose table has the foreign key.
	Child                   int
	ChildTable, ParentTable string
	// Cascades is set if a deletion by the parent's sink could delete or modify rows of a mirror, and the user has not accepted that.
	Cascades bool
	// SharesSession is set if a connection of either sink can write both tables.
	SharesSession bool
}

func (l Link) String() string {
	return fmt.Sprintf("table %s has a foreign key to table %s", l.ChildTable, l.ParentTable)
}

// Of returns the sink that n writes to, or nil unless that is a Sink.
func Of(n *model.Node) Sink {
	spec, ok := n.Spec.(interface{ Writes() any })
	if !ok {
		return nil
	}
	s, _ := spec.Writes().(Sink)
	return s
}

// LinksTo returns the links from the given transforms to one of them. It does no I/O unless several have a Sink.
func LinksTo(ctx context.Context, parent *model.Node, all []*model.Node) ([]Link, error) {
	sinks := make([]Sink, len(all))
	hasOthers := false
	for i, n := range all {
		sinks[i] = Of(n)
		hasOthers = hasOthers || sinks[i] != nil && n != parent
	}
	if Of(parent) == nil || !hasOthers {
		return nil, nil
	}
	return Of(parent).Links(ctx, sinks)
}

// A Group is a set of sinks that commit in one transaction.
type Group struct {
	Sinks []*model.Node
	// Observed has the sinks that deletions could cascade to, but that need another connection. They are parts without output.
	Observed []*model.Node
	// Err is set if the group must not commit.
	Err error
}

// Groups divides sinks into groups, given the result of [LinksTo] for each. It keeps their order.
func Groups(sinks []*model.Node, linksTo func(*model.Node) ([]Link, error)) []Group {
	// Each sink is labelled with the lowest index in its group.
	labels := make([]int, len(sinks))
	for i := range labels {
		labels[i] = i
	}
	errs := make([]error, len(sinks))
	observed := make([][]*model.Node, len(sinks))
	for parent, n := range sinks {
		var links []Link
		links, errs[parent] = linksTo(n)
		for _, l := range links {
			if l.SharesSession {
				mergeLabels(labels, labels[parent], labels[l.Child])
			} else if l.Cascades {
				observed[parent] = append(observed[parent], sinks[l.Child])
			}
		}
	}

	groups := make([]Group, len(sinks))
	for i, label := range labels {
		g := &groups[label]
		g.Sinks = append(g.Sinks, sinks[i])
		g.Observed = append(g.Observed, observed[i]...)
		if g.Err == nil {
			g.Err = errs[i]
		}
	}
	return slices.DeleteFunc(groups, func(g Group) bool { return g.Sinks == nil })
}

func mergeLabels(labels []int, a, b int) {
	for i, label := range labels {
		if label == max(a, b) {
			labels[i] = min(a, b)
		}
	}
}

// checkTimeout limits the delay that an unreachable database adds to a launch.
const checkTimeout = 15 * time.Second

// CheckSeparateCommits is for a runner whose sinks have no common commit point. It returns an error for a link that
// cascades, and logs a warning for any other.
func CheckSeparateCommits(ctx context.Context, log *slog.Logger, p *model.Pipeline, runner string) error {
	ctx, cancel := context.WithTimeout(ctx, checkTimeout)
	defer cancel()
	for _, n := range p.Nodes() {
		links, err := LinksTo(ctx, n, p.Nodes())
		if err != nil { // the database may be reachable only from the workers
			log.Warn("cannot look for foreign keys between the tables of sinks, which this runner commits separately", "sink", n.Name, "error", err,
				"to do", "make sure that no deletion cascades from the table of one sink to that of another")
		}
		for _, l := range links {
			if l.Cascades {
				return fmt.Errorf("%v: %s: %v with an ON DELETE action, and %s commits each sink separately, so a deletion could remove rows that have moved to another parent; "+
					"use the direct runner, which commits both in one transaction, or drop the foreign key; if rows never move, declare the ownership of %s as shared",
					n.Site, n.Name, l, runner, l.ChildTable)
			}
			log.Warn("this runner commits each sink separately, so a foreign key between their tables can block a commit, or cascade to a row that has moved",
				"child", l.ChildTable, "parent", l.ParentTable,
				"to do", "use the direct runner, which commits both in one transaction, or drop the foreign key")
		}
	}
	return nil
}
