package blocks

import (
	"fmt"
	"maps"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/upgrade"
	"github.com/millrace/millrace/model"
)

// This file identifies the SQL that is evaluated between tables and their consumers. A table retracts its old rows
// through that SQL, so after an edit the retractions would not match the rows that the consumers hold.

// LogicByTable returns, for each table whose rows reach c through stateless SQL transforms, a digest of those transforms.
// The keys are the names of the tables.
func LogicByTable(c *model.Collection) map[string]string {
	digests := pathLogic{}.of(c)
	maps.DeleteFunc(digests, func(_, digest string) bool { return digest == "" })
	return digests
}

// pathLogic caches the digests of collections by table, because views that are used twice multiply the paths. The digest
// of a path without SQL is "".
type pathLogic map[*model.Collection]map[string]string

func (cache pathLogic) of(c *model.Collection) map[string]string {
	if digests, ok := cache[c]; ok {
		return digests
	}
	n := c.Producer
	digests := map[string]string{}
	cache[c] = digests
	if !isStateless(n) {
		if c.Windowing.TakenBack != nil || n.Traits.KeepsTable {
			digests[n.Name] = ""
		}
		return digests
	}

	paths := map[string][]string{}
	for _, in := range n.Inputs {
		for table, digest := range cache.of(in) {
			paths[table] = append(paths[table], digest)
		}
	}
	for table, upstream := range paths {
		digests[table] = upgrade.ExtendLogic(upstream, plan.LogicOf(n))
	}
	return digests
}

// isStateless reports whether n's output is a function of its input elements.
func isStateless(n *model.Node) bool {
	return n.Class == model.Fused && len(n.Outputs) > 0 || n.Class == model.Exchange && engine.IsRedistributionOnly(n)
}

// RejectEditedQueries makes j's tasks record the SQL between tables and their consumers with their state, and reject
// state that was saved with other SQL, by another part of its statement, or before a table had one of its consumers. It is
// for a runner that does not compare whole pipelines before it starts.
func (j *Job) RejectEditedQueries() {
	j.queryParts = QueryPartsOf(j.Plan.Pipeline)
	j.tableReaders = readersByTable(j.Plan.Pipeline)
	j.pathConsumers = map[string]string{}
	j.queryLogic = map[string]map[string]string{}
	for _, n := range j.Plan.Pipeline.Nodes() {
		if isStateless(n) {
			continue
		}
		_, revisions := j.Plan.Pipeline.Owners(n)
		for port, in := range n.Inputs {
			for table, logic := range LogicByTable(in) {
				path := fmt.Sprintf("%s and input %d of %s", table, port+1, n.Name)
				digest := upgrade.DigestOf(append([]string{logic}, revisions...))

				// Both ends record the path, because a sink has no state, and either end may be restored first.
				j.pathConsumers[path] = n.Name
				j.addQueryLogic(table, path, digest)
				j.addQueryLogic(n.Name, path, digest)
			}
		}
	}
}

func (j *Job) addQueryLogic(stage, path, digest string) {
	if j.queryLogic[stage] == nil {
		j.queryLogic[stage] = map[string]string{}
	}
	j.queryLogic[stage][path] = digest
}
