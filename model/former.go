package model

import (
	"errors"
	"fmt"
)

// FormerName says what a transform was called in an earlier version of the program. The
// transform then goes on with the state, positions and output that were saved under that
// name. Several may be given, newest first. A transform without a name was called by its
// kind, such as "CombinePerKey#2"; a run returns an error with that name if no transform
// claims the state. If a transform is made of others, their names change with it.
//
// The option may stay for good: once a checkpoint has the new name, a run no longer looks
// for the former one. It is a mistake if another transform has the former name now.
func FormerName(name string) Option {
	return func(d *Definition) {
		if name == "" {
			d.Err = errors.Join(d.Err, errors.New("the name in model.FormerName is empty; give the one that the transform had before"))
			return
		}
		d.former = append(d.former, name)
	}
}

// noteFormer records the former names that d gives the transform name. They are in the same scope.
func (p *Pipeline) noteFormer(d *Definition, name string, site Site, composite bool) error {
	if len(d.former) == 0 {
		return nil
	}
	r := Renaming{Name: name, Composite: composite}
	var errs []error
	for _, f := range d.former {
		was := p.prefix() + f
		if was == name {
			errs = append(errs, fmt.Errorf("its former name %q is also its present name; remove the option model.FormerName", was))
			continue
		}
		if other, taken := p.names[was]; taken {
			errs = append(errs, fmt.Errorf("its former name %q is now the name of the transform at %v; give that one another name with model.Name, or remove the option model.FormerName here", was, other))
			continue
		}
		if other, taken := p.former[was]; taken {
			errs = append(errs, fmt.Errorf("its former name %q is also that of the transform at %v, and only one of them can take over the saved state; remove the option model.FormerName from the other", was, other))
			continue
		}
		r.Was = append(r.Was, was)
		if p.former == nil {
			p.former = map[string]Site{}
		}
		p.former[was] = site
	}
	p.renamings = append(p.renamings, r)
	return errors.Join(errs...)
}
