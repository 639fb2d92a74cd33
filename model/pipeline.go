package model

import (
	"errors"
	"fmt"
	"strings"

	"github.com/millrace/millrace/internal/util/usermetric"
)

// A Pipeline is a graph of transforms. The zero Pipeline is empty and ready to use. Construction errors are
// collected, each with the user's line, and returned together by Err; a pipeline with errors does not start. A
// Pipeline is not safe for concurrent use during construction, and is read-only afterwards.
type Pipeline struct {
	nodes           []*Node
	collections     []*Collection
	errs            []error
	names           map[string]Site
	numbered        []Numbered
	scope           []string
	renamings       []Renaming
	formerNameSites map[string]Site   // site of the transform that claims each former name
	helperSuffixes  map[string]string // maps a generated transform name to the suffix of its helper transform; see Beside
	mainTransforms  map[string]string // maps the name of a helper transform to that of the transform it accompanies
	revisions       map[string]string // by transform name; see Revision
	expectingDrops  []string          // names of the transforms with the option ExpectDrops
	metrics         []*usermetric.Metric
}

// Err returns all construction errors, or nil if the graph is valid. Runners call it before they start.
func (p *Pipeline) Err() error {
	if p == nil {
		return errors.New("the *model.Pipeline is nil; declare one with var p model.Pipeline, and pass &p")
	}
	return errors.Join(p.errs...)
}

// A PCollection is a possibly unbounded set of timestamped, windowed values.
// It is a handle: copying it does not copy data.
type PCollection[T any] struct {
	pipeline   *Pipeline
	collection *Collection // nil after a construction error
}

// Pipeline returns the pipeline that c belongs to. It panics on the zero PCollection.
func (c PCollection[T]) Pipeline() *Pipeline {
	if c.pipeline == nil {
		panic("millrace: use of a PCollection that belongs to no pipeline: it is the zero value, or a Flatten of no inputs; obtain it from a transform such as transforms.Create")
	}
	return c.pipeline
}

// An Option configures a transform.
type Option func(*Definition)

// Name sets the transform's name. State is stored by name, so name any transform whose state must survive an
// upgrade. The default name depends on the transform's position among those of its kind.
func Name(name string) Option { return func(d *Definition) { d.Name = name } }

func (p *Pipeline) transformNameFor(d Definition, site Site) (string, error) {
	if p.names == nil {
		p.names = map[string]Site{}
	}
	prefix := p.scopePrefix()
	if d.Name == "" {
		name := p.nextGeneratedName(prefix + d.Kind)
		p.names[name] = site
		p.numbered = append(p.numbered, Numbered{Name: name, Base: prefix + d.Kind})
		return name, p.checkFormerNameConflict(name)
	}
	name := prefix + d.Name
	if other, exists := p.names[name]; exists {
		return name, fmt.Errorf("the transform at %v is also named %q; state is saved by name, so rename one of them with model.Name", other, name)
	}
	p.names[name] = site
	return name, p.checkFormerNameConflict(name)
}

// nextGeneratedName returns the next generated name for base.
func (p *Pipeline) nextGeneratedName(base string) string {
	name := base
	for i := 2; ; i++ {
		if _, exists := p.names[name]; !exists {
			return name
		}
		name = fmt.Sprintf("%s#%d", base, i)
	}
}

// checkFormerNameConflict returns an error if another transform claims name as its former name.
func (p *Pipeline) checkFormerNameConflict(name string) error {
	if other, ok := p.formerNameSites[name]; ok {
		return fmt.Errorf("the transform at %v claims %q as its former name; rename this transform with model.Name", other, name)
	}
	return nil
}

// scopePrefix returns the name prefix of the current scope.
func (p *Pipeline) scopePrefix() string {
	if len(p.scope) == 0 {
		return ""
	}
	return strings.Join(p.scope, "/") + "/"
}

// ScopeName returns the name of a composite transform. If opts sets no name, the name is the transform's kind, with a
// number appended if that name is already in use.
func (p *Pipeline) ScopeName(kind string, opts []Option) string {
	d := Definition{Kind: kind, Options: opts}
	d.applyOptions()
	d.rejectRequests(p)
	site := UserSite()
	name, err := p.transformNameFor(d, site)
	err = errors.Join(d.Err, err, p.recordFormerNames(&d, name, site, true))
	p.recordRevision(&d, name)
	p.recordExpectedDrops(&d, name)
	if len(d.lateOutputs) > 0 {
		err = errors.Join(err, (&Definition{Kind: kind, lateOutputs: d.lateOutputs}).addLateOutputs(nil))
		for _, l := range d.lateOutputs {
			l.attach(p, nil, 0)
		}
	}
	if err != nil {
		p.Fail(site, name, err)
	}
	return strings.TrimPrefix(name, p.scopePrefix())
}

// InScope calls the build function. Every transform added during the call gets the given name as a prefix.
func (p *Pipeline) InScope(name string, build func()) {
	p.scope = append(p.scope, name)
	defer func() { p.scope = p.scope[:len(p.scope)-1] }()
	build()
}
