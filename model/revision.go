package model

// Revision labels the code of a transform that is computed from tables. If the label differs from the one in the
// checkpoint, the direct runner rebuilds the transform's results from those tables before it reads input. Use it for
// changes that are not detected, such as an edit to the Add method of a combiner:
//
//	transforms.CombinePerKey(amounts, newScore, model.Name("score"), model.Revision("2"))
//
// On a sink that mirrors a table, a new label writes every row again. Adding or removing the option counts as a change.
// See docs/operations/rebuilds.md.
func Revision(label string) Option { return func(d *Definition) { d.revision = label } }

// recordRevision records the revision that d declares for the named transform or composite.
func (p *Pipeline) recordRevision(d *Definition, name string) {
	if d.revision == "" {
		return
	}
	if p.revisions == nil {
		p.revisions = map[string]string{}
	}
	p.revisions[name] = d.revision
}
