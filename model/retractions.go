package model

import "fmt"

// WithRetractions allows Write and ForEach to accept an input with retractions. That is otherwise a construction
// error, because they treat every element as an insert. The sink or function must then check Pane.Retraction to
// recognize retractions. A sink that declares support for retractions (see Changing in package model/sink) does not
// need the option.
func WithRetractions() Option { return func(d *Definition) { d.Appends = false } }

// checkRetractions returns an error if the transform would treat retractions as inserts.
func (d *Definition) checkRetractions(n *Node) error {
	if !d.Appends {
		return nil
	}
	remedy := d.Instead
	if remedy == "" {
		remedy = "set Panes to model.Accumulating there to avoid them, or pass the option model.WithRetractions() and check each element's Pane.Retraction"
	}
	for _, c := range n.Inputs {
		if w := c.Windowing.TakenBack; w != nil {
			return fmt.Errorf("input has retractions (its Panes are model.Retracting: %v, set at %v), which would be treated as new elements; %s", w.Strategy, w.Site, remedy)
		}
	}
	return nil
}
