package plan

import (
	"fmt"
	"slices"
	"strings"

	"github.com/millrace/millrace/model"
)

func sortByID(nodes []*model.Node) {
	slices.SortFunc(nodes, func(a, b *model.Node) int { return a.ID - b.ID })
}

// Explain formats the plan for a user to read. For each stage, it lists the transforms in processing order, each with
// its output type and any change of windowing. It also shows where elements leave for another stage:
//
//	stage 0
//	  clicks (unbounded): string
//	  Window: string, windows fixed(1h0m0s)
//	  Count/Key: KV[string, struct{}]
//	  Count/Key => stage 1
//
//	stage 1, from stage 0
//	  Count/CombinePerKey (lifted: folded before the exchange): KV[string, int64]
//	  Write (gs://counts)
//
// By default, a transform reads from the transform on the previous line. Otherwise its inputs are listed after the word
// "of". If a transform has several outputs, they are distinguished by index, as in Partition[1]. A fused transform with
// inputs in several stages is listed in each of those stages.
func (pl *Plan) Explain() string {
	stages := map[*model.Node][]*Stage{}
	for _, s := range pl.Stages {
		stages[s.Head] = append(stages[s.Head], s)
		for _, n := range s.Body {
			stages[n] = append(stages[n], s)
		}
	}
	var b strings.Builder
	for i, s := range pl.Stages {
		if i > 0 {
			b.WriteByte('\n')
		}
		e := stagePrinter{Builder: &b, stage: s, stagesByNode: stages}
		e.printStage()
	}
	return b.String()
}

// A stagePrinter prints one stage.
type stagePrinter struct {
	*strings.Builder
	stage        *Stage
	stagesByNode map[*model.Node][]*Stage // the stages that contain each node
	previousNode *model.Node              // the node printed on the previous line
}

func (e *stagePrinter) printStage() {
	fmt.Fprintf(e, "stage %d", e.stage.ID)
	for i, f := range e.stage.Feeds {
		switch {
		case i > 0:
			e.WriteString(" and")
		case len(e.stage.Feeds) > 1:
			e.WriteString(", from stages")
		default:
			e.WriteString(", from stage")
		}
		fmt.Fprintf(e, " %d", f.From.ID)
		if len(e.stage.Head.Inputs) > 1 {
			fmt.Fprintf(e, " (input %d)", f.Port+1)
		}
	}
	e.WriteByte('\n')
	e.printTransform(e.stage.Head, nil)
	for _, n := range e.stage.Body {
		e.printTransform(n, n.Inputs)
	}
	for _, t := range e.stage.Tails {
		fmt.Fprintf(e, "  %s => stage %d", e.describeOutput(t.Node.Inputs[t.Port]), t.To.ID)
		if len(t.Node.Inputs) > 1 {
			fmt.Fprintf(e, " (input %d)", t.Port+1)
		}
		e.WriteByte('\n')
	}
}

func (e *stagePrinter) printTransform(n *model.Node, inputs []*model.Collection) {
	fmt.Fprintf(e, "  %s", n.Name)
	if d := transformDetails(n); d != "" {
		fmt.Fprintf(e, " (%s)", d)
	}
	if len(inputs) > 1 || len(inputs) == 1 && (inputs[0].Producer != e.previousNode || len(e.previousNode.Outputs) > 1) {
		for i, c := range inputs {
			if i == 0 {
				e.WriteString(" of ")
			} else {
				e.WriteString(", ")
			}
			e.WriteString(e.describeOutput(c))
		}
	}
	for i, c := range n.Outputs {
		if i == 0 {
			e.WriteString(": ")
		} else {
			e.WriteString(" | ")
		}
		e.WriteString(TypeName(c.Type))
	}
	e.printWindows(n)
	e.WriteByte('\n')
	e.previousNode = n
}

// transformDetails returns the parenthesized description of a transform.
func transformDetails(n *model.Node) string {
	if n.Class != model.Source || len(n.Outputs) == 0 || !n.Outputs[0].Unbounded {
		return n.Detail
	}
	if n.Detail == "" {
		return "unbounded"
	}
	return n.Detail + ", unbounded"
}

func (e *stagePrinter) describeOutput(c *model.Collection) string {
	name := c.Producer.Name
	if len(c.Producer.Outputs) > 1 {
		name = fmt.Sprintf("%s[%d]", name, c.Port)
	}
	if in := e.stagesByNode[c.Producer]; !slices.Contains(in, e.stage) {
		name += fmt.Sprintf(" in stage %d", in[0].ID)
	}
	return name
}

func (e *stagePrinter) printWindows(n *model.Node) {
	if len(n.Outputs) == 0 {
		return
	}
	w := n.Outputs[0].Windowing
	if len(n.Inputs) > 0 && n.Inputs[0].Windowing.Site == w.Site {
		return
	}
	if s := w.Strategy.String(); s != "global" || len(n.Inputs) > 0 {
		fmt.Fprintf(e, ", windows %s", s)
	}
}
