package model

import (
	"reflect"
	"slices"
	"strings"
)

// This file has the graph as verbs and runners read it. Nothing in it is for users.

// Nodes returns the transforms in construction order, which is topological.
//
// Not for users.
func (p *Pipeline) Nodes() []*Node { return p.nodes }

// Collections returns the collections in construction order.
//
// Not for users.
func (p *Pipeline) Collections() []*Collection { return p.collections }

// A Class says how a plan may place a node.
//
// Not for users.
type Class uint8

// The classes. Not for users.
const (
	// Source nodes have no input.
	Source Class = iota + 1
	// Fused nodes work element by element, in the task that made the element.
	Fused
	// Exchange nodes re-partition their inputs between tasks: one stage ends at them, and
	// the next begins.
	Exchange
)

// A Node is one transform. Nodes are immutable once added.
//
// Not for users.
type Node struct {
	ID    int
	Kind  string // "Map", "GroupByKey", ...
	Name  string // unique in the pipeline; keys persisted state
	Class Class
	// Detail is what Explain prints beside the name.
	Detail  string
	Inputs  []*Collection
	Outputs []*Collection
	// Spec is the transform's typed part; package engine gives it meaning.
	Spec any
	Site Site
	// Traits are for the verbs and runners.
	Traits Traits
	// Functions are those that the user gave to the transform, and objects with methods.
	Functions []any
}

// A Collection is the untyped side of a PCollection.
//
// Not for users.
type Collection struct {
	ID        int
	Producer  *Node
	Port      int // index in Producer.Outputs
	Type      reflect.Type
	Windowing *Windowing
	// Unbounded collections never end by themselves.
	Unbounded bool
	// Late collections hold the elements that a grouping dropped, for a [LateData].
	Late      bool
	Consumers []Consumer
}

// Collection returns the untyped side of c. It is nil if building c was a mistake.
//
// Not for users.
func (c PCollection[T]) Collection() *Collection { return c.collection }

// A Consumer is an input of a node.
//
// Not for users.
type Consumer struct {
	Node *Node
	Port int // index in Node.Inputs
}

// A Windowing is the windowing of a collection.
//
// Not for users.
type Windowing struct {
	Strategy WindowingStrategy
	// Site is the line that set it.
	Site Site
	// Assigned says that elements carry the one window that they belong to. Otherwise an
	// element's windows follow from its timestamp, and are computed where they are needed.
	Assigned bool
	// Grouped says that the windows came out of a grouping. Merging windows have been
	// merged there, and are not merged again.
	Grouped bool
	// Retractions says that some elements may take others back.
	Retractions bool
	// Several is the windowing of an earlier grouping whose windows may have several panes
	// that do not take each other back. Later transforms may then see a result more than
	// once. It is nil if there is no such grouping.
	Several *Windowing
	// TakenBack is the windowing of an earlier grouping whose panes may take others back,
	// with no grouping in between. It is nil if no retraction can come.
	TakenBack *Windowing
}

// Carried returns a copy of w with Assigned set.
func (w *Windowing) Carried() *Windowing {
	c := *w
	c.Assigned = true
	return &c
}

// Traits say what a transform does to its elements. The verbs of package transforms declare them, and other
// code asks for them instead of listing verbs by name. They may change.
//
// The zero Traits promise nothing. So a verb that declares none is treated with the most care.
//
// Not for users.
type Traits struct {
	// KeepsAll says that something comes of each element, in the same window. Of a grouping, it says so of each
	// key that has elements.
	KeepsAll bool
	// KeepsKeys says that what comes of a KV has the same key.
	KeepsKeys bool
	// OneRow says that no two elements have the same key and window, except for those that replace each other.
	OneRow bool
	// Expires says that rows are deleted because time passes.
	Expires bool
	// Rewindows says that elements get other windows.
	Rewindows bool
	// Retimes says that elements get timestamps that depend on nothing but themselves.
	Retimes bool
	// Reorders says that elements of a key may overtake each other.
	Reorders bool
	// AwaitsWindows says that results come when the windows of the inputs fire. AwaitsTime says that results wait
	// for the watermark, whatever the windows.
	AwaitsWindows, AwaitsTime bool
	// LooksUp says that all inputs but the first are side inputs.
	LooksUp bool
	// Pairs says that values of two inputs with the same key are paired.
	Pairs bool
	// PartsKeys says that it cuts keys into parts.
	PartsKeys bool
}

// With returns an option that gives a transform the traits t.
func (t Traits) With() Option { return func(d *Definition) { d.Traits = t } }

// A Numbered is the name of a transform, or of one that is made of others, which got none
// from the user: the Base, or the Base and "#2", "#3" and so on. A name may pass to another
// transform when the program changes.
//
// Not for users.
type Numbered struct{ Name, Base string }

// Numbered returns the names that no user has given, in the order of the pipeline.
//
// Not for users.
func (p *Pipeline) Numbered() []Numbered { return p.numbered }

// PartOf reports whether name is that of a numbered transform, of a part of it, or of a helper [Pipeline.Beside] it. Part is what
// follows the name of the transform.
//
// Not for users.
func (p *Pipeline) PartOf(u Numbered, name string) (part string, ok bool) {
	part, ok = strings.CutPrefix(name, u.Name)
	inside := part
	if suffix := p.beside[u.Name]; suffix != "" {
		inside = strings.TrimPrefix(part, suffix)
	}
	return part, ok && (inside == "" || inside[0] == '/')
}

// A Renaming lists the former names of a transform.
//
// Not for users.
type Renaming struct {
	Name string
	// Was lists them, newest first.
	Was []string
	// Composite says that it is made of others, whose names begin with its own and a slash.
	Composite bool
}

// Renamings returns the renamings of the pipeline in construction order: a transform that
// is made of others comes before its parts.
//
// Not for users.
func (p *Pipeline) Renamings() []Renaming { return p.renamings }

// Spread returns a copy of p that has an exchange in front of some transforms with one input.
// Spec returns the spec of the exchange in front of a node, or nil for none. It is for runners
// that run such transforms apart from others. The names of the transforms stay.
//
// Not for users.
func (p *Pipeline) Spread(spec func(*Node) any) *Pipeline {
	q := &Pipeline{errs: p.errs, names: p.names, numbered: p.numbered, renamings: p.renamings, former: p.former}
	copies := map[*Collection]*Collection{}
	for _, n := range p.nodes {
		c := *n
		c.Inputs, c.Outputs = nil, nil
		for _, in := range n.Inputs {
			c.Inputs = append(c.Inputs, copies[in])
		}
		if s := spec(n); s != nil {
			exchange := &Node{Kind: "Reshuffle", Name: n.Name + "/Reshuffle", Class: Exchange, Spec: s, Site: n.Site, Inputs: c.Inputs}
			q.append(exchange, c.Inputs)
			c.Inputs = slices.Clone(exchange.Outputs)
		}
		q.append(&c, n.Outputs)
		for i, out := range n.Outputs {
			copies[out] = c.Outputs[i]
		}
	}
	return q
}

// append adds a node whose outputs are like those of another.
func (p *Pipeline) append(n *Node, outputs []*Collection) {
	n.ID = len(p.nodes)
	p.nodes = append(p.nodes, n)
	for port, like := range outputs {
		c := *like
		c.ID, c.Producer, c.Port, c.Consumers = len(p.collections), n, port, nil
		n.Outputs = append(n.Outputs, &c)
		p.collections = append(p.collections, &c)
	}
	for port, c := range n.Inputs {
		c.Consumers = append(c.Consumers, Consumer{n, port})
	}
}
