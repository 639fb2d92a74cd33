package scriptedjob

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/scripted"
	"github.com/millrace/millrace/internal/sourcecontract/untyped"
	"github.com/millrace/millrace/internal/util/lists"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
)

// A SourceDeclaration is a test's request to replace a source.
type SourceDeclaration struct {
	Name string
	Site model.Site
	// Type is nil for raw records.
	Type       reflect.Type
	Partitions int
	// IsOptional is set if the declaration was made for another version.
	IsOptional bool
}

// An input is a source transform, one of the tables that it reads, or a transform that queries a table by key.
// SQL may read one table in several transforms.
type input struct {
	connector
	description scripted.Input
	declaration SourceDeclaration // zero unless the input is replaced
	// original is the program's source, or nil for a lookup by key.
	original any
	policy   *timePolicy // nil unless the program assigns the watermarks
}

func inputsOf(n *model.Node) (inputs []*input) {
	descriptions := annotationsOf[scripted.Input](n)
	spec, isSource := n.Spec.(engine.SourceSpec)
	if !isSource {
		return lists.Map(descriptions, func(d scripted.Input) *input { return newInput(n, d) })
	}

	if s, ok := source.As[scripted.InputSource](spec.Reads()); ok && descriptions == nil {
		descriptions = s.ScriptedInputs()
	}
	if descriptions == nil {
		descriptions = []scripted.Input{describeElements(n.Outputs[0].Type)}
	}
	for _, d := range descriptions {
		in := newInput(n, d)
		in.original = spec.Reads()
		in.policy = policyOf(spec.Reads())
		inputs = append(inputs, in)
	}
	return inputs
}

func newInput(n *model.Node, d scripted.Input) *input {
	return &input{connector: connector{node: n, alias: d.Name, valueType: d.Type, columns: d.Columns}, description: d}
}

// describeElements describes a source whose elements are the test's values, or have them in their first field.
func describeElements(t reflect.Type) scripted.Input {
	if t.Kind() != reflect.Struct || t.NumField() == 0 || t.Field(0).Tag != scripted.RowTag {
		return scripted.Input{Type: t}
	}
	return scripted.Input{Type: t.Field(0).Type, Convert: func(_ context.Context, value any, _ bool) (any, error) {
		element := reflect.New(t)
		element.Elem().Field(0).Set(reflect.ValueOf(value).Elem())
		return element.Interface(), nil
	}}
}

func (p *process) replaceSources(v Version) error {
	var all []*connector
	byNode := map[*model.Node][]*input{}
	for _, n := range p.pipeline.Nodes() {
		inputs := inputsOf(n)
		if _, isSource := n.Spec.(engine.SourceSpec); isSource {
			byNode[n] = inputs
		}
		for _, in := range inputs {
			p.inputs = append(p.inputs, in)
			all = append(all, &in.connector)
		}
	}
	for _, d := range v.Sources {
		if err := p.declareSource(d, all); err != nil {
			return err
		}
	}

	var errs []error
	for _, in := range p.inputs {
		isAllowed := in.isLocal() || v.ReadsBoundedSources && !in.node.Outputs[0].Unbounded
		if !in.isReplaced() && !isAllowed {
			errs = append(errs, fmt.Errorf("%v: the source %q may contact a server; replace it with streamtest.ReplaceSource, for %s",
				in.node.Site, in.namesIn(p.pipeline, all)[0], in.describeValues()))
		}
	}
	if errs != nil {
		return errors.Join(errs...)
	}

	for n, inputs := range byNode {
		if inputs[0].isReplaced() || n.Outputs[0].Unbounded { // any unbounded source must end with the script
			n.Spec = untyped.NewSpec(p.newSource(inputs))
		}
	}
	return nil
}

func (p *process) declareSource(d SourceDeclaration, all []*connector) error {
	isFound := false
	for _, in := range p.inputs {
		if !slices.Contains(in.namesIn(p.pipeline, all), d.Name) {
			continue
		}
		if err := in.checkDeclaration(d); err != nil {
			return fmt.Errorf("%v: cannot replace the source %q: %w", d.Site, d.Name, err)
		}
		in.declaration = d
		isFound = true
	}
	if !isFound && !d.IsOptional {
		return unknownName(p.pipeline, all, "source", d.Name, d.Site)
	}

	partitions := p.job.partitions[d.Name]
	if partitions != nil && len(partitions) != d.Partitions {
		return fmt.Errorf("%v: the number of partitions of the source %q cannot change from %d", d.Site, d.Name, len(partitions))
	}
	for i := len(partitions); i < d.Partitions; i++ {
		p.job.partitions[d.Name] = append(p.job.partitions[d.Name], &scripted.Partition{Input: d.Name, Index: i})
	}
	return nil
}

func (in *input) checkDeclaration(d SourceDeclaration) error {
	messages, hasMessages := source.As[scripted.MessageSource](in.original)
	files, hasFiles := source.As[scripted.FileSource](in.original)
	switch {
	case in.isReplaced():
		return fmt.Errorf("%v has already replaced it as %q", in.declaration.Site, in.declaration.Name)
	case d.Type != nil && in.policy != nil && !in.policy.appliesTo(in.node.Outputs[0].Type):
		return errors.New("its event times are assigned before its elements are converted; send raw records with ReplaceRawSource")
	case d.Type != nil && d.Type == in.description.AllRowsType:
		return nil
	case d.Type != nil:
		return in.checkType(d.Type)
	case !hasMessages && !(hasFiles && files.ScriptedFiles().IsText):
		return fmt.Errorf("it takes no raw records; use ReplaceSource, for %s", in.describeValues())
	case hasMessages && !messages.HasPartitions() && d.Partitions > 1:
		return fmt.Errorf("it has one partition, not %d", d.Partitions)
	}
	return nil
}

func (in *input) isReplaced() bool { return in.declaration.Name != "" }

// isLocal reports whether the source is known to need no server.
func (in *input) isLocal() bool {
	if files, ok := source.As[scripted.FileSource](in.original); ok {
		return files.ScriptedFiles().IsLocal
	}
	_, isSequence := source.As[source.Sequence](in.original)
	_, isPeriodic := source.As[source.Periodic](in.original)
	return isSequence || isPeriodic || in.node.Kind == "Create" || in.node.Kind == "Impulse"
}

// hasNoWatermark reports whether the program reads a source without watermarks, and adds none.
func (in *input) hasNoWatermark() bool {
	_, hasMessages := source.As[scripted.MessageSource](in.original)
	_, hasFiles := source.As[scripted.FileSource](in.original)
	return in.policy == nil && (hasMessages || hasFiles)
}

// check rejects a record that would let a test pass although production never has it.
func (in *input) check(r *scripted.Record, p *scripted.Partition) error {
	name := in.declaration.Name
	object, isText := r.Element.(*string)
	switch {
	case r.Deletes && !in.description.IsTable:
		return fmt.Errorf("the source %q is not a table, so it cannot delete rows", name)
	case isText && in.columns != nil:
		return checkMembers(*object, in.columns)
	case !r.IsWatermark:
		return nil
	case in.hasNoWatermark():
		return fmt.Errorf("the source %q has no watermark in production; give it event times and watermarks in the program, as with source.WithEventTime", name)
	case in.description.FollowsClock:
		return fmt.Errorf("the watermark of the source %q follows the clock; advance it with Elapse", name)
	case in.policy != nil && !in.policy.isManual():
		return fmt.Errorf("the program derives the watermark of the source %q (%v); advance it with a later element, or with Elapse if it follows the clock", name, in.policy.watermarks)
	case slices.ContainsFunc(p.Records, func(earlier *scripted.Record) bool { return earlier.IsWatermark && earlier.Time > r.Time }):
		return fmt.Errorf("the watermark of the source %q moves backward to %v; to add a late element, call AddAt without lowering the watermark", name, r.Time)
	}
	return nil
}
