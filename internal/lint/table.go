package lint

import (
	"strings"
)

// Module is the path of the module that the table describes.
const Module = "github.com/millrace/millrace"

// A Layer is one layer of the module's import hierarchy. By default, its packages may import packages in lower layers,
// which come earlier in [Table], but not each other.
type Layer struct {
	// Packages lists directories. A trailing "/..." includes all subdirectories.
	Packages []string
	// Only, if not nil, lists the lower layers that may be imported. Each layer is identified by one of its packages.
	Only []string
	// Except lists the lower layers that may not be imported. An entry also excludes the layers in its subdirectories.
	Except []string
	// Together lets the packages of this layer import each other.
	Together bool
}

// Table lists the module's packages, lowest layer first. The transforms are above the engine because they instantiate
// the engine's generic operators, and Go can instantiate generic code only where the element types are known.
var Table = []Layer{
	{Packages: []string{"internal/util/backoff", "internal/util/buildinfo", "internal/util/canonical", "internal/util/cgroup", "internal/util/columnname", "internal/util/tempfile", "internal/util/contents", "internal/util/flat", "internal/util/heapgoal", "internal/util/lists", "internal/util/oneline", "internal/util/outage", "internal/util/plural", "internal/testutil/ballast", "internal/testutil/certs", "internal/testutil/clickhousetest", "internal/testutil/manual", "internal/testutil/thorough", "internal/testutil/waiting", "internal/util/ctxlog", "internal/util/ctxtime", "internal/util/durable", "internal/util/peek", "internal/util/quota", "internal/util/spreadsheet", "internal/util/stalls", "internal/util/usercode", "internal/util/usermetric", "internal/util/valuetext"}, Only: []string{}},
	{Packages: []string{"internal/testutil/sqljob"}, Only: []string{"internal/testutil/certs"}},
	{Packages: []string{"model"}},
	{Packages: []string{"internal/util/datawarning"}, Only: []string{"internal/util/ctxlog"}},
	{Packages: []string{"model/warning"}, Only: []string{"internal/util/datawarning"}},
	{Packages: []string{"internal/warncode"}, Only: []string{"model/warning"}}, // shared by connectors and runners
	{Packages: []string{"internal/pace"}, Only: []string{"model"}},
	{Packages: []string{"internal/sinkcontract/mirror"}, Only: []string{"model", "internal/util/ctxlog"}}, // shared by connectors and runners
	{Packages: []string{"internal/sinkcontract/rejection"}, Only: []string{"model"}},                      // shared by connectors and runners
	{Packages: []string{"internal/testutil/rowstore"}, Only: []string{"internal/sinkcontract/rejection"}},
	{Packages: []string{"internal/sinkcontract/netchanges"}, Only: []string{"internal/util/tempfile"}},
	{Packages: []string{"internal/sourcecontract/rowcheck"}, Only: []string{"model"}},
	{Packages: []string{"internal/rehearsal/protocol"}, Only: []string{"model"}},
	{Packages: []string{"internal/util/typename", "internal/util/positions", "internal/util/slicepool", "internal/util/splitmix"}, Only: []string{}},
	{Packages: []string{"model/coder"}, Only: []string{"internal/util/typename"}}, // independent of the pipeline graph
	{Packages: []string{"internal/state/binding"}},                                // independent of specific state types
	{Packages: []string{"model/state"}},
	{Packages: []string{"model/metric"}, Only: []string{"model", "internal/util/usermetric"}},
	{Packages: []string{"internal/util/timestats"}, Only: []string{"model", "internal/warncode"}},
	{Packages: []string{"internal/util/stamping"}, Only: []string{"model"}},
	{Packages: []string{"model/source", "model/sink"}, Only: []string{"model", "internal/util/stamping", "internal/util/timestats"}},
	{Packages: []string{"internal/sinkcontract/pending"}, Only: []string{"model/sink", "internal/util/tempfile"}},
	{Packages: []string{"internal/sinkcontract/linked"}, Only: []string{"model", "internal/sinkcontract/pending", "internal/sinkcontract/rejection"}},
	{Packages: []string{"internal/sinkcontract/abandoned"}, Only: []string{"model/sink"}},
	{Packages: []string{"internal/sourcecontract/sourcegroup"}, Only: []string{"model/source"}}, // shared by connectors and the direct runner
	{Packages: []string{"windowing", "triggers"}, Only: []string{"model", "internal/util/plural"}},
	{Packages: []string{"internal/plan"}, Only: []string{"model", "internal/util/typename"}}, // independent of execution
	{Packages: []string{"internal/state/lineage"}, Only: []string{"model", "internal/plan", "internal/util/typename"}},
	{Packages: []string{"internal/resolved"}, Only: []string{"model", "internal/plan"}},
	{Packages: []string{"internal/scripted"}, Only: []string{"model", "model/source", "internal/plan"}}, // shared by connectors and tests
	{Packages: []string{"internal/state/schema"}, Only: []string{"model/coder", "internal/state/binding"}},
	{Packages: []string{"internal/state/joinpage"}, Only: []string{"model"}},
	{Packages: []string{"internal/state/bytetable"}, Only: []string{"model"}},
	{Packages: []string{"internal/state/backend"}, Except: []string{"internal/plan"}}, // independent of operators
	{Packages: []string{"internal/state/backend/backendtest"}, Only: []string{"internal/state/backend"}},
	{Packages: []string{"internal/tables"}, Only: []string{"model", "model/coder", "internal/state/backend", "internal/util/flat", "internal/util/peek"}}, // independent of tasks
	{Packages: []string{"internal/engine/internal/fields", "internal/engine/internal/prefetch"}},
	{Packages: []string{"internal/engine/internal/timequeue"}},
	{Packages: []string{"internal/engine"}, Except: []string{"internal/engine/internal/fields", "internal/engine/internal/timequeue"}},
	{Packages: []string{"internal/engine/internal/keywindows"}},
	{Packages: []string{"internal/engine/sideinput"}},
	{Packages: []string{"internal/engine/dofn"}},
	{ // the families of operators that import no other
		Packages: []string{"internal/engine/aggregation", "internal/engine/intervaljoin", "internal/engine/queryable", "internal/engine/sinkwriter", "internal/engine/timesort"},
		Except:   []string{"internal/engine/sideinput", "internal/engine/dofn"},
	},
	{Packages: []string{"internal/engine/internal/operatortest"}},
	{Packages: []string{"internal/sourcecontract/untyped"}, Only: []string{"model", "model/source", "internal/engine"}},
	{Packages: []string{"internal/runner/totals"}, Only: []string{"internal/engine"}},
	{ // decides on plain data: independent of the engine, checkpoints and runners
		Packages: []string{"internal/upgrade"},
		Only:     []string{"model", "internal/util/lists", "internal/plan", "internal/resolved", "internal/state/lineage"},
	},
	{Packages: []string{"internal/upgrade/explain"}, Only: []string{"internal/util/plural", "internal/sinkcontract/mirror", "internal/upgrade"}},
	{Packages: []string{"internal/upgrade/describe"}, Except: []string{"internal/state/backend", "internal/upgrade/explain"}},
	{Packages: []string{"internal/runner/blocks"}}, // uses tasks, but not transforms
	{Packages: []string{"internal/runner/digests"}, Only: []string{"model", "internal/plan", "internal/engine", "internal/upgrade", "internal/upgrade/describe", "internal/runner/blocks"}},
	{Packages: []string{"internal/transforms/exact", "internal/transforms/failure"}, Only: []string{}},
	{Packages: []string{"internal/transforms/deepcopy", "internal/transforms/stateful"}},
	{Packages: []string{"internal/transforms/async", "internal/transforms/over", "internal/transforms/patterns", "internal/transforms/tablerows", "internal/transforms/timefilter"}},
	{Packages: []string{"internal/transforms/foreignkey"}},
	{Packages: []string{"internal/transforms/reloads"}},
	{Packages: []string{"transforms"}},
	{Packages: []string{"internal/transforms/replica"}},
	{Packages: []string{"sketches"}, Only: []string{"model", "model/coder", "transforms"}}, // a separate package, because most programs need no sketches
	{Packages: []string{"internal/state/checkpoint"}, Only: []string{"internal/resolved", "internal/util/durable", "model", "model/source", "model/sink", "internal/sinkcontract/pending"}}, // independent of the engine
	{Packages: []string{"internal/runner/localdb"}, Only: []string{"internal/state/backend", "internal/state/checkpoint", "internal/runner/blocks"}},
	{Packages: []string{"internal/state/inspect"}, Only: []string{"model", "model/coder", "internal/state/binding", "internal/state/schema", "internal/state/backend", "internal/state/checkpoint", "internal/state/joinpage"}},
	{Packages: []string{"internal/state/msglog"}, Only: []string{"model", "model/source"}},
	{Packages: []string{"internal/state/msglog/locallog"}, Only: []string{"model/source", "internal/state/checkpoint", "internal/state/msglog"}},
	{Packages: []string{"objectstore"}, Only: []string{"internal/util/durable"}},                              // independent of object contents
	{Packages: []string{"objectstore/blobs"}, Only: []string{"internal/util/ctxtime", "objectstore"}},         // a separate package, because most programs do not need it
	{Packages: []string{"internal/state/remote"}, Only: []string{"internal/state/checkpoint", "objectstore"}}, // independent of file contents
	{Packages: []string{"internal/state/locate"}, Only: []string{"internal/resolved", "internal/state/backend", "internal/state/checkpoint", "internal/state/remote", "objectstore"}},
	{Packages: []string{"internal/runner/env"}, Only: []string{"model"}}, // independent of the runners
	{Packages: []string{"internal/runner/control", "internal/runner/flinkjar", "internal/runner/program", "internal/util/httpauth", "internal/util/httplimit"}, Only: []string{}},
	{Packages: []string{"internal/runner/fnapi"}, Only: []string{}},                                                                                             // independent of the protocol's payloads
	{Packages: []string{"runners"}, Only: []string{"model", "internal/util/plural"}},                                                                            // independent of any specific runner
	{Packages: []string{"internal/runner/query"}, Except: []string{"transforms", "internal/runner/blocks", "internal/state/checkpoint", "internal/runner/env"}}, // independent of the query transport
	{Packages: []string{"internal/runner/trace"}, Only: []string{"model", "internal/util/oneline"}},                                                             // plain data, independent of the engine
	{Packages: []string{"internal/runner/inspect"}, Only: []string{"model", "model/coder", "internal/util/typename", "internal/util/valuetext", "internal/plan", "internal/engine", "internal/runner/query", "internal/runner/trace"}},
	{Packages: []string{"queries"}, Only: []string{"model", "model/coder", "internal/engine", "internal/engine/queryable", "internal/runner/query", "runners", "windowing"}},
	{Packages: []string{"internal/testutil/faultapp"}, Except: []string{"internal/engine", "internal/runner/query"}}, // a test pipeline that uses only the public API
	{Packages: []string{"internal/runner/diagnostics"}, Only: []string{"internal/util/datawarning", "model", "model/source", "internal/util/timestats", "internal/util/plural", "internal/util/stalls", "internal/util/typename", "triggers", "internal/plan", "internal/state/lineage", "internal/engine", "runners"}}, // independent of any specific runner
	{Packages: []string{"internal/state/compat"}, Except: []string{"transforms", "internal/runner/blocks", "internal/runner/env", "internal/runner/control", "internal/state/remote", "objectstore"}},                                                                                                                   // independent of any specific runner
	{Packages: []string{"runners/needs"}, Only: []string{"model", "model/source", "internal/sinkcontract/mirror", "internal/sourcecontract/sourcegroup", "internal/plan", "internal/engine", "internal/state/msglog", "runners"}},
	{Packages: []string{"internal/runner/newerfiles"}, Only: []string{"model", "model/source", "internal/engine", "internal/util/plural"}},
	{Packages: []string{"internal/runner/deployment"}, Only: []string{"model"}},
	{Packages: []string{"internal/runner/commit"}, Only: []string{"model/sink"}},
	{Packages: []string{"runners/restart"}, Only: []string{"model", "model/source"}},
	{Packages: []string{"internal/runner/outagewait"}, Only: []string{"model", "model/source", "internal/util/outage", "internal/engine", "internal/engine/sinkwriter", "internal/runner/diagnostics", "runners/restart"}},
	{Packages: []string{"runners/metrics"}, Only: []string{"model", "internal/util/buildinfo", "runners"}},                                                                       // depends on reports, not on specific runners
	{Packages: []string{"runners/status"}, Only: []string{"model", "internal/util/buildinfo", "internal/util/httplimit", "runners", "internal/runner/trace", "runners/metrics"}}, // depends on reports and query results, not on specific runners
	{Packages: []string{"internal/runner/poison"}, Only: []string{"model", "internal/plan", "internal/engine", "internal/runner/totals"}},                                        // independent of quarantine storage
	{Packages: []string{"internal/runner/failingrows"}, Only: []string{"internal/runner/poison", "internal/runner/totals", "model", "internal/plan", "internal/engine", "internal/state/lineage"}},
	{Packages: []string{"internal/runner/rebuild"}, Only: []string{"model", "internal/sinkcontract/mirror", "internal/plan", "internal/state/backend", "internal/engine", "internal/state/checkpoint", "internal/state/compat", "internal/upgrade", "internal/upgrade/describe", "internal/runner/poison", "internal/runner/totals", "internal/util/lists", "runners"}}, // independent of scheduling and sinks
	{Packages: []string{"runners/direct/internal/splits"}, Only: []string{"model", "model/source", "internal/engine"}},                                                                                                                                                                                                                                                  // independent of the scheduler
	{ // independent of storage, commits and requests
		Packages: []string{"runners/direct/internal/scheduler"},
		Only:     []string{"model", "model/source", "internal/util/plural", "internal/plan", "internal/state/backend", "internal/engine", "internal/runner/env", "runners", "internal/runner/diagnostics", "internal/runner/poison", "internal/sourcecontract/sourcegroup", "runners/direct/internal/splits"},
	},
	{Packages: []string{"runners/direct/internal/quarantine"}, Only: []string{"model", "internal/engine", "internal/runner/env", "internal/runner/poison", "internal/sinkcontract/rejection", "internal/util/durable"}}, // independent of checkpoints
	{Packages: []string{"runners/direct/internal/mirrors"}, Except: []string{"transforms", "internal/runner/blocks", "internal/runner/fnapi", "internal/runner/diagnostics"}},                                           // independent of commits
	{Packages: []string{"runners/direct/internal/checkpointer"}, Except: []string{"transforms", "internal/runner/blocks", "internal/runner/fnapi", "internal/runner/diagnostics"}},                                      // independent of scheduling
	{Packages: []string{"runners/direct", "runners/distributed"}},
	{Packages: []string{"internal/testutil/ontime"}, Except: []string{"internal/engine"}}, // a test job that uses only the public API
	{Packages: []string{"savepoint"}},
	{Packages: []string{"internal/kafkautil"}, Only: []string{"internal/util/stalls"}}, // independent of pipelines
	{Packages: []string{"runners/kafka/internal/changelog"}, Only: []string{}},         // independent of log contents
	{Packages: []string{"runners/kafka/internal/versions"}, Only: []string{"internal/resolved", "model", "model/coder", "internal/plan", "internal/engine", "internal/sinkcontract/mirror", "internal/state/lineage", "internal/state/compat", "internal/upgrade", "internal/upgrade/describe", "internal/util/lists", "internal/runner/blocks", "internal/runner/digests", "runners"}},
	{Packages: []string{"runners/kafka/internal/assign"}, Only: []string{}},
	{Packages: []string{"runners/kafka/internal/localstate"}, Only: []string{"internal/runner/localdb", "internal/runner/blocks", "runners/kafka/internal/changelog"}},
	{ // independent of the Kafka client
		Packages: []string{"runners/kafka/internal/keygroup"},
		Only:     []string{"internal/util/datawarning", "internal/warncode", "model", "model/source", "internal/util/quota", "internal/plan", "internal/state/lineage", "internal/engine", "internal/engine/sinkwriter", "internal/runner/totals", "internal/runner/poison", "internal/runner/blocks", "internal/runner/digests", "internal/runner/failingrows", "internal/runner/outagewait", "internal/runner/commit", "internal/sinkcontract/rejection", "internal/upgrade", "runners/kafka/internal/changelog", "runners/kafka/internal/versions"},
	},
	{Packages: []string{"runners/kafka/internal/savepoints"}, Except: []string{"transforms", "runners/direct", "internal/kafkautil"}}, // independent of the Kafka client
	{Packages: []string{"runners/kafka"}, Except: []string{"transforms", "runners/direct"}},
	{Packages: []string{"io/compression", "io/charset", "io/folders"}, Only: []string{}}, // file connector options
	{Packages: []string{"io/internal/failedfiles"}, Only: []string{"model"}},
	{Packages: []string{"io/files"}, Only: []string{"model", "io/internal/failedfiles"}},
	{Packages: []string{"io/internal/..."}, Except: []string{"runners/direct"}, Together: true},
	{Packages: []string{"io/message"}, Only: []string{"model", "model/source", "model/sink", "transforms", "io/internal/..."}},
	{Packages: []string{"io/message/avrocodec", "io/message/protocodec"}, Only: []string{"io/message"}},
	{Packages: []string{"io/inbox", "io/outbox"}, Except: []string{"runners/direct"}},
	{Packages: []string{"io/mirrorsink"}, Only: []string{"internal/sinkcontract/mirror", "model/sink"}},
	{Packages: []string{"io/icebergio/internal/tablesink"}, Only: []string{"model/warning", "internal/scripted", "internal/util/tempfile", "model", "io/mirrorsink", "model/sink"}},
	{Packages: []string{"io/..."}, Except: []string{"runners/direct"}},
	{Packages: []string{"io/kafkaio/payload"}, Only: []string{"internal/util/datawarning", "internal/warncode", "model", "transforms", "io/kafkaio", "io/internal/jsondecode", "io/internal/schemaregistry", "io/message", "io/message/avrocodec", "internal/sourcecontract/rowcheck", "internal/util/ctxlog"}}, // a separate package, because most programs need none of its formats
	{Packages: []string{"internal/sql/syntax", "internal/sql/value"}, Only: []string{"internal/util/usercode"}},
	{Packages: []string{"internal/sql/vector"}, Only: []string{"model", "internal/sql/value"}},
	{Packages: []string{"internal/sql/spill"}, Only: []string{"internal/util/flat", "internal/util/usercode"}},
	{Packages: []string{"internal/sql/expr"}, Only: []string{"internal/sql/value"}},
	{Packages: []string{"internal/sql/aggregate"}, Only: []string{"internal/util/lists", "model", "model/coder", "sketches", "internal/sql/value", "internal/sql/vector", "internal/sql/expr"}},
	{Packages: []string{"internal/sql/partition"}, Only: []string{"internal/sql/value", "internal/sql/spill", "internal/sql/aggregate"}},
	{Packages: []string{"internal/sql/columnar"}, Only: []string{"internal/util/flat", "internal/util/lists", "internal/util/usercode", "internal/sql/value", "internal/sql/vector", "internal/sql/spill", "internal/sql/expr", "internal/sql/aggregate", "internal/sql/partition"}},
	{Packages: []string{"internal/sql/logical"}, Only: []string{"internal/util/lists", "model", "internal/sql/value", "internal/sql/expr", "internal/sql/aggregate"}},
	{Packages: []string{"internal/sql/rewrite"}, Only: []string{"internal/util/lists", "internal/sql/value", "internal/sql/expr", "internal/sql/logical"}},
	{Packages: []string{"internal/sql/physical"}, Only: []string{"internal/util/lists", "model", "windowing", "triggers", "internal/sql/value", "internal/sql/expr", "internal/sql/aggregate", "internal/sql/logical"}}, // plans without transforms
	{Packages: []string{"internal/sql/naming"}, Only: []string{"internal/util/lists", "model", "internal/plan", "internal/sql/value", "internal/sql/expr", "internal/sql/aggregate", "internal/sql/logical", "internal/sql/physical"}},
	{Packages: []string{"internal/sql/bind"}, Only: []string{"internal/util/lists", "model", "windowing", "internal/sql/value", "internal/sql/expr", "internal/sql/aggregate", "internal/sql/logical", "internal/sql/naming"}},
	{Packages: []string{"internal/sql/pagedjoin"}, Only: []string{"model", "model/coder", "internal/util/splitmix", "internal/state/backend", "internal/state/joinpage", "internal/state/schema", "internal/plan", "internal/engine", "internal/sql/value", "internal/sql/logical"}},
	{Packages: []string{"internal/sql/keylookup"}, Only: []string{"model", "model/metric", "internal/engine", "transforms", "internal/sql/value"}},
	{Packages: []string{"internal/sql/plan"}, Only: []string{"internal/state/binding", "internal/engine/timesort", "internal/sql/keylookup", "internal/sql/pagedjoin", "internal/sql/partition", "internal/resolved", "internal/util/lists", "model", "model/metric", "model/state", "windowing", "internal/plan", "internal/transforms/reloads", "transforms", "internal/sql/value", "internal/sql/vector", "internal/sql/spill", "internal/sql/columnar", "internal/sql/expr", "internal/sql/aggregate", "internal/sql/logical", "internal/sql/rewrite", "internal/sql/physical", "internal/sql/naming", "internal/sql/bind"}}, // compiles to the public transforms
	{Packages: []string{"internal/sql/script"}, Except: []string{"internal/engine", "runners/direct", "io/..."}},
	{Packages: []string{"internal/sql/console", "streamsql"}, Except: []string{"internal/engine", "runners/direct", "io/..."}},
	{Packages: []string{"io/tables/internal/..."}, Except: []string{"internal/engine", "runners/direct"}, Together: true},
	{Packages: []string{"io/tables/..."}, Except: []string{"internal/engine", "runners/direct"}},                                 // the connectors of SQL
	{Packages: []string{"io/tables/avroformat", "io/tables/protoformat"}, Except: []string{"internal/engine", "runners/direct"}}, // separate packages, because most programs need neither library
	{Packages: []string{"io/icebergio/icebergtable"}, Except: []string{"internal/engine", "runners/direct"}},
	{Packages: []string{"io/kafkaio/awsiam"}, Only: []string{"internal/kafkautil"}}, // a separate package, because it links the AWS SDK
	// The test oracles share no code with the packages whose results they check.
	{Packages: []string{"internal/testutil/archivejob"}},
	{Packages: []string{"testing/nexmark"}, Only: []string{}},
	{Packages: []string{"internal/nexmark/loop", "internal/nexmark/oracle"}, Only: []string{"testing/nexmark"}},
	{Packages: []string{"examples/auctions"}, Except: []string{"internal/nexmark/oracle"}}, // the benchmark runs these pipelines
	{Packages: []string{"examples/recipes"}},                                               // testing/runnertest runs these pipelines
	{Packages: []string{"internal/testutil/fnengine"}, Only: []string{}},
	{Packages: []string{"testing/suites/internal/reference"}, Only: []string{"model", "windowing"}},
	{Packages: []string{"testing/...", "internal/nexmark/...", "internal/testutil/blockengine", "internal/testutil/runby", "internal/testutil/flink", "internal/testutil/jvm", "internal/testutil/crosscheck", "internal/testutil/reach", "internal/testutil/mutant", "internal/testutil/onkafka", "internal/testutil/otherengine", "internal/testutil/spark"}, Together: true},
	{Packages: []string{"internal/rehearsal"}, Only: []string{"internal/sinkcontract/mirror", "internal/util/canonical", "internal/sourcecontract/untyped", "model", "model/source", "internal/engine", "internal/state/msglog", "runners/direct", "internal/rehearsal/protocol"}},
	{Packages: []string{"internal/cli"}, Only: []string{"internal/util/heapgoal", "internal/state/checkpoint", "internal/resolved", "internal/state/locate", "model", "internal/rehearsal", "internal/rehearsal/protocol", "internal/runner/program", "internal/util/httplimit", "runners", "runners/direct", "runners/metrics", "runners/restart", "runners/status"}},
	{Packages: []string{"internal/cli/drivers"}, Only: []string{"internal/resolved", "model", "internal/cli", "internal/kafkautil", "runners", "runners/needs", "runners/restart", "runners/direct", "runners/kafka"}},
	{Packages: []string{"local"}, Only: []string{"model", "internal/cli", "runners", "runners/direct", "runners/restart", "runners/status"}},
	{Packages: []string{"."}, Except: []string{"streamsql", "internal/sql/value", "internal/sql/vector", "internal/sql/spill", "internal/sql/partition", "internal/sql/columnar", "internal/sql/expr", "internal/sql/aggregate", "internal/sql/logical", "internal/sql/rewrite", "internal/sql/physical", "internal/sql/naming", "internal/sql/bind", "internal/sql/plan", "internal/sql/script", "io/tables/..."}}, // package millrace, which links no SQL
	{Packages: []string{"internal/sql/command"}, Except: []string{".", "runners/kafka", "io/tables/..."}}, // links only the direct runner
	{Packages: []string{"streamsql/sqlcommand"}},
	{Packages: []string{"testing/benchmarks/internal/usage"}, Only: []string{}},
	{Packages: []string{"testing/suites/...", "testing/queues/sqltables", "testing/endtoend", "testing/benchmarks/..."}}, // these packages run programs the way a user would
	{Packages: []string{"cmd/...", "examples/...", "testing/databases/...", "testing/promises/..."}, Together: true},
	{Packages: []string{"internal/testutil/browser"}, Only: []string{}}, // for web page tests
	{Packages: []string{"internal/lint"}, Only: []string{}},
}

// layerOfPackage returns the index in table of the layer that contains the package in dir, or -1. If several layers
// match, the most specific pattern is used.
func layerOfPackage(table []Layer, dir string) int {
	best, row := -1, -1
	for i, r := range table {
		for _, p := range r.Packages {
			prefix, tree := strings.CutSuffix(p, "/...")
			if dir != prefix && !(tree && strings.HasPrefix(dir, prefix+"/")) {
				continue
			}
			exact := 2 * len(prefix)
			if !tree {
				exact++
			}
			if exact > best {
				best, row = exact, i
			}
		}
	}
	return row
}

// mayImport reports whether a package in the layer table[from] may import a package in the layer table[to].
func mayImport(table []Layer, from, to int) bool {
	r := table[from]
	listed := func(packages []string) bool {
		for _, p := range packages {
			if layerOfPackage(table, strings.TrimSuffix(p, "/...")) == to {
				return true
			}
		}
		return false
	}
	switch {
	case from == to:
		return r.Together
	case to > from:
		return false
	case r.Only != nil:
		return listed(r.Only)
	}
	for _, p := range r.Except {
		if strings.HasPrefix(table[to].Packages[0], p+"/") {
			return false
		}
	}
	return !listed(r.Except)
}
