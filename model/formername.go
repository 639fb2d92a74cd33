package model

import (
	"errors"
	"fmt"
)

// FormerName declares a name that the transform had in an earlier version of the program, so that the transform
// restores the state, source positions and output saved under that name. The option may be repeated, newest name first.
// The name of an unnamed transform is generated from its kind, such as "CombinePerKey#2". If saved state matches no
// transform, the job's error reports the name under which it was saved. For a composite transform, the option also
// applies to its subtransforms.
//
// The option can be left in place, because it is ignored once a checkpoint has the new name. It is a construction
// error if another transform currently has the former name.
func FormerName(name string) Option {
	return func(d *Definition) {
		if name == "" {
			d.Err = errors.Join(d.Err, errors.New("the name in model.FormerName is empty; pass the transform's previous name"))
			return
		}
		d.formerNames = append(d.formerNames, name)
	}
}

// recordFormerNames records the former names that d declares for the named transform. Former names are relative to the
// enclosing composite transform.
func (p *Pipeline) recordFormerNames(d *Definition, name string, site Site, composite bool) error {
	if len(d.formerNames) == 0 {
		return nil
	}
	r := Renaming{Name: name, Composite: composite}
	var errs []error
	for _, f := range d.formerNames {
		formerName := p.scopePrefix() + f
		if formerName == name {
			errs = append(errs, fmt.Errorf("former name %q is also the current name; remove the option model.FormerName", formerName))
			continue
		}
		if other, exists := p.names[formerName]; exists {
			errs = append(errs, fmt.Errorf("former name %q is now the name of the transform at %v; rename that transform with model.Name, or remove the option model.FormerName here", formerName, other))
			continue
		}
		if other, exists := p.formerNameSites[formerName]; exists {
			errs = append(errs, fmt.Errorf("former name %q is also claimed by the transform at %v, and only one of them can restore the saved state; remove the option model.FormerName from the other", formerName, other))
			continue
		}
		r.Was = append(r.Was, formerName)
		if p.formerNameSites == nil {
			p.formerNameSites = map[string]Site{}
		}
		p.formerNameSites[formerName] = site
	}
	p.renamings = append(p.renamings, r)
	return errors.Join(errs...)
}
