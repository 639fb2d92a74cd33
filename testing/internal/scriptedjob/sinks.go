package scriptedjob

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/engine/sinkwriter"
	"github.com/millrace/millrace/internal/scripted"
	"github.com/millrace/millrace/internal/sinkcontract/mirror"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/sink"
)

// A SinkDeclaration is a test's request to replace a sink, a ForEach or a Print.
type SinkDeclaration struct {
	Name string
	Site model.Site
	Type reflect.Type
	// IsOptional is set if the declaration was made for another version.
	IsOptional bool
}

// A writeSpec is the spec of transforms.Write.
type writeSpec interface {
	Writes() any
	Target() string
	UpsertKey() func(dst []byte, v any) []byte
	NetsChangelog() bool
	Repeats() string
	Redirect(sinkwriter.Substitute) *sinkwriter.WriteSpec
}

// An output is a transform that passes elements out of the pipeline.
type output struct {
	connector
	description scripted.Output
	original    writeSpec // nil for ForEach and Print
	declaredAs  string
}

// A checkingSink is a [scripted.OutputSink] in another module, which can use only public types.
type checkingSink interface {
	ScriptedCheck() (fieldTag string, check func(m *model.Meta, element any) error)
}

func outputOf(n *model.Node) (out *output, err error) {
	out = new(output)
	out.original, _ = n.Spec.(writeSpec)
	d := &out.description
	if s, ok := out.sink().(scripted.OutputSink); ok {
		if *d, err = s.ScriptedOutput(); err != nil {
			return nil, fmt.Errorf("%v: %s: %w", n.Site, n.Name, err)
		}
	}
	if s, ok := out.sink().(checkingSink); ok {
		tag, check := s.ScriptedCheck()
		d.FieldTag = tag
		d.Encode = func(m *model.Meta, element any) (*scripted.Record, error) { return nil, check(m, element) }
	}
	switch annotated := annotationsOf[scripted.Output](n); {
	case annotated == nil:
	case annotated[0].Rows != nil:
		own := *d
		*d = annotated[0]
		d.Encode, d.Log, d.FieldTag = own.Encode, own.Log, own.FieldTag
	default: // a SQL table adds its names to the sink's own description
		table := annotated[0]
		d.Name, d.Columns, d.KeyColumns, d.JSON = table.Name, table.Columns, table.KeyColumns, table.JSON
	}

	if d.Type == nil {
		d.Type = n.Inputs[0].Type
	}
	if d.Key == nil && out.original != nil && out.original.UpsertKey() != nil {
		d.Key = func(row any) (string, error) { return string(out.original.UpsertKey()(nil, row)), nil }
	}
	out.connector = connector{node: n, alias: d.Name, valueType: d.Type, columns: d.Columns}
	return out, nil
}

// sink returns the program's sink, or nil.
func (o *output) sink() any {
	if o.original == nil {
		return nil
	}
	return o.original.Writes()
}

// isLocal reports whether the output is the user's own function, or writes local files.
func (o *output) isLocal() bool {
	_, writesFiles := o.sink().(interface{ Replaces() []string })
	return o.original == nil || writesFiles && !strings.Contains(o.original.Target(), "://")
}

func (p *process) replaceSinks(v Version) error {
	var outputs []*output
	var all []*connector
	for _, n := range p.pipeline.Nodes() {
		if _, isOutput := n.Spec.(interface{ EmitType() reflect.Type }); !isOutput {
			continue
		}
		out, err := outputOf(n)
		if err != nil {
			return err
		}
		outputs = append(outputs, out)
		all = append(all, &out.connector)
	}
	for _, d := range v.Sinks {
		if err := p.declareSink(d, outputs, all); err != nil {
			return err
		}
	}

	p.outputs = outputs

	var errs []error
	for _, out := range outputs {
		switch {
		case p.job.config.ReplacesAllSinks:
			p.replaceSink(out, out.node.Name)
		case out.declaredAs != "":
			p.replaceSink(out, out.declaredAs)
		case !out.isLocal():
			errs = append(errs, fmt.Errorf("%v: the sink %q may contact a server; replace it with streamtest.ReplaceSink, for %s",
				out.node.Site, out.namesIn(p.pipeline, all)[0], out.describeValues()))
		}
	}
	return errors.Join(errs...)
}

func (p *process) declareSink(d SinkDeclaration, outputs []*output, all []*connector) error {
	isFound := false
	for _, out := range outputs {
		if !slices.Contains(out.namesIn(p.pipeline, all), d.Name) {
			continue
		}
		err := out.checkType(d.Type)
		if out.declaredAs != "" {
			err = fmt.Errorf("it is already replaced as %q", out.declaredAs)
		}
		if err != nil {
			return fmt.Errorf("%v: cannot replace the sink %q: %w", d.Site, d.Name, err)
		}
		out.declaredAs = d.Name
		isFound = true
	}
	if !isFound && !d.IsOptional {
		return unknownName(p.pipeline, all, "sink", d.Name, d.Site)
	}
	return nil
}

func (p *process) replaceSink(out *output, name string) {
	to := p.job.destinations[name]
	if to == nil {
		to = &Destination{byKey: map[string][]*row{}}
		p.job.destinations[name] = to
	}
	to.uncommitted = 0
	to.description = out.description

	if out.original == nil {
		out.node.Spec = engine.FuseFunc(func(op *engine.Op, _ [][]any) any { return out.applyAtOnce(op, to) })
		return
	}
	s := &substitute{output: out, to: to, originalDescription: engine.Describe(out.node)}
	if _, to.isMirror = out.sink().(sink.Mirroring); to.isMirror {
		out.node.Spec = out.original.Redirect(mirroringSubstitute{s})
	} else {
		out.node.Spec = out.original.Redirect(s)
	}
}

// applyAtOnce replaces a function, whose effect waits for no checkpoint and is repeated after a crash.
func (o *output) applyAtOnce(op *engine.Op, to *Destination) engine.Probe {
	apply := engine.ExplodeWindows(op, op.Node.Inputs[0].Windowing, func(m *model.Meta, element *any) {
		c, err := o.changeOf(m, *element)
		if err != nil {
			op.Fail(m, o.describeValues(), err)
			return
		}
		to.apply(c)
	})
	return func(m *model.Meta, element any) { apply(m, &element) }
}

// A substitute replaces a sink. It answers the questions of upgrades as the original does, and none that need a server.
type substitute struct {
	*output
	to                  *Destination
	originalDescription string
}

type mirroringSubstitute struct{ *substitute }

func (mirroringSubstitute) Mirrors() {}

// Original implements deployment.Substitute.
func (s *substitute) Original() any { return s.sink() }

func (s *substitute) Describe() string       { return s.originalDescription }
func (s *substitute) Target() string         { return s.original.Target() }
func (s *substitute) Repeats() string        { return s.original.Repeats() }
func (s *substitute) WritesNetChanges() bool { return s.original.NetsChangelog() }
func (s *substitute) AssumeUniqueKeys()      {}

func (s *substitute) AssumesUniqueKeys() bool {
	original, ok := s.sink().(mirror.UniqueKeySink)
	return ok && original.AssumesUniqueKeys()
}

func (s *substitute) Changelog() (sink.Changelog, string) {
	if original, ok := s.sink().(sink.Changing); ok {
		return original.Changelog()
	}
	return sink.Appends, ""
}

func (s *substitute) MirrorKey() func([]byte, any) ([]byte, error) {
	if original, ok := s.sink().(interface {
		MirrorKey() func([]byte, any) ([]byte, error)
	}); ok {
		return original.MirrorKey()
	}
	return nil
}

// MirrorDestination declares a shared table, which a job does not read.
func (s *substitute) MirrorDestination() *mirror.Destination {
	original := mirror.OfSink(s.sink())
	if original == nil {
		return nil
	}
	d := *original
	d.Ownership = mirror.Shared
	d.Open = nil
	d.KeyRows = nil // a Destination identifies overwritten rows by their values
	d.IsEmpty = func(context.Context) (bool, error) { return len(s.to.rows) == 0, nil }
	return &d
}

func (s *substitute) NewWriter() sinkwriter.SubstituteWriter {
	if d := s.MirrorDestination(); d != nil {
		s.to.moveTo(d.Server + " " + mirror.Describe(d.Location, d.Key))
	}
	return &writer{sink: s}
}

func (s *substitute) Abort(context.Context, []sink.Committable) error { return nil }

func (s *substitute) Commit(_ context.Context, prepared []sink.Committable) error {
	for _, c := range prepared {
		i, err := strconv.Atoi(string(c.Data))
		if err != nil || i >= len(s.to.prepared) {
			return errors.New("the checkpoint has output of another sink; replace a sink under the same name in all versions")
		}
		s.to.commit(i)
	}
	return nil
}

type writer struct {
	sink    *substitute
	changes []change
}

func (w *writer) Write(m *model.Meta, element any) error {
	c, err := w.sink.encode(m, element)
	if errors.Is(err, scripted.ErrOmitted) {
		return nil
	}
	if err != nil {
		return err
	}
	if w.sink.description.SkipsCommits {
		w.sink.to.apply(c)
		return nil
	}
	w.changes = append(w.changes, c)
	w.sink.to.uncommitted++
	return nil
}

func (w *writer) Prepare(context.Context) ([]byte, error) {
	changes, to := w.changes, w.sink.to
	if changes == nil {
		return nil, nil
	}
	w.changes = nil
	to.uncommitted -= len(changes)
	if w.sink.AssumesUniqueKeys() {
		changes = netChanges(changes)
	}
	to.prepared = append(to.prepared, changes)
	return []byte(strconv.Itoa(len(to.prepared) - 1)), nil
}

func (w *writer) Close() error { return nil }
