// Package plan fuses a pipeline's graph into stages, which the engine executes. A stage runs as parallel tasks, each
// on a partition of the data. Within a task, elements pass directly from transform to transform. Stage boundaries
// are where data must be repartitioned.
//
// Invariant: a plan depends only on the graph, so processes that build the same pipeline get the same plan.
package plan

import (
	"github.com/millrace/millrace/model"
)

// A Plan is the stages of a pipeline, in topological order. It is immutable.
type Plan struct {
	Pipeline *model.Pipeline
	Stages   []*Stage
}

// A Stage is a group of fused transforms. It begins at its Head, which is a source or the receiving side of an exchange
// (a shuffle), and contains every fused transform that the Head's elements reach. A fused transform that is reachable
// from the heads of several stages belongs to all of those stages.
type Stage struct {
	ID   int
	Head *model.Node
	// Body is the fused transforms in topological order.
	Body []*model.Node
	// Tails are the exchange inputs through which the stage's elements leave.
	Tails []StageOutput
	// Copies holds, for each transform in Body, the number of stages that contain the transform and this stage's index
	// among those stages.
	Copies map[*model.Node]TransformCopy
	// Feeds are the upstream stages' outputs to this stage, if its head is an exchange.
	Feeds []StageInput

	// OutlivesInput is set if Head is a [TimeFilter] of a bounded input, in a job with an unbounded source. The stage must run
	// until the job ends. If a downstream transform prevents that, because it waits for the end, EndAwaitedBy is set instead.
	OutlivesInput bool
	EndAwaitedBy  *model.Node
	isKeptOpen    bool // this stage or one upstream outlives its input
}

// A TransformCopy is a stage's index among the stages that contain the same fused transform.
type TransformCopy struct{ Index, Of int }

// A StageOutput is an output of a stage: the exchange input port to which it sends elements.
type StageOutput struct {
	Node *model.Node
	Port int
	To   *Stage
}

// A StageInput is an input of a stage: the upstream stage that sends elements, and the exchange port that receives them.
type StageInput struct {
	From *Stage
	Port int
}

// New returns the plan for p, or p's construction errors.
func New(p *model.Pipeline) (*Plan, error) {
	if err := p.Err(); err != nil {
		return nil, err
	}
	pl := &Plan{Pipeline: p}
	byHead := map[*model.Node]*Stage{}
	for _, n := range p.Nodes() {
		if n.Class == model.Source || n.Class == model.Exchange {
			s := &Stage{ID: len(pl.Stages), Head: n}
			byHead[n] = s
			pl.Stages = append(pl.Stages, s)
		}
	}
	for _, s := range pl.Stages {
		s.collectFusedNodes(byHead)
	}
	pl.countTransformCopies()
	pl.markOutlivingStages()
	return pl, nil
}

func (pl *Plan) countTransformCopies() {
	counts := map[*model.Node]int{}
	for _, s := range pl.Stages {
		s.Copies = map[*model.Node]TransformCopy{}
		for _, n := range s.Body {
			s.Copies[n] = TransformCopy{Index: counts[n]}
			counts[n]++
		}
	}
	for _, s := range pl.Stages {
		for n, c := range s.Copies {
			s.Copies[n] = TransformCopy{c.Index, counts[n]}
		}
	}
}

// collectFusedNodes fills Body and Tails with the fused transforms and exchange inputs downstream of the stage's Head.
func (s *Stage) collectFusedNodes(byHead map[*model.Node]*Stage) {
	reached := map[*model.Node]bool{s.Head: true}
	var tails []StageOutput
	frontier := []*model.Node{s.Head}
	for len(frontier) > 0 {
		n := frontier[0]
		frontier = frontier[1:]
		for _, c := range n.Outputs {
			for _, consumer := range c.Consumers {
				if consumer.Node.Class == model.Exchange {
					tails = append(tails, StageOutput{consumer.Node, consumer.Port, byHead[consumer.Node]})
				} else if !reached[consumer.Node] {
					reached[consumer.Node] = true
					frontier = append(frontier, consumer.Node)
				}
			}
		}
	}
	delete(reached, s.Head)
	s.Body = sortedNodes(reached)
	s.addOutputs(tails)
}

// addOutputs adds the stage's outputs, once per exchange input: two fused transforms of a stage that
// feed the same port share its sender.
func (s *Stage) addOutputs(tails []StageOutput) {
	seen := map[StageOutput]bool{}
	for _, t := range tails {
		if seen[t] {
			continue
		}
		seen[t] = true
		s.Tails = append(s.Tails, t)
		t.To.Feeds = append(t.To.Feeds, StageInput{From: s, Port: t.Port})
	}
}

func sortedNodes(set map[*model.Node]bool) []*model.Node {
	out := make([]*model.Node, 0, len(set))
	for n := range set {
		out = append(out, n)
	}
	sortByID(out)
	return out
}
