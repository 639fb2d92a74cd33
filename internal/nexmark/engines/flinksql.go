//go:build unix

package engines

import (
	"context"
	"errors"

	"github.com/millrace/millrace/internal/testutil/jvm"
	"github.com/millrace/millrace/testing/nexmark"
)

// queriesOmittedFromSQL lists the queries that Sql.java omits. Q6 is an OVER window on updating rows, which Flink's own suite
// also omits. Q10 and Q13 need connectors. Q12 would lose its last window when the input ends. Within is not a
// Nexmark query.
var queriesOmittedFromSQL = []nexmark.Query{nexmark.Q6, nexmark.Q10, nexmark.Q12, nexmark.Q13, nexmark.Within}

// prepareFlinkSQL returns the directory of the Flink and planner jars, and the class path of the compiled queries.
func prepareFlinkSQL() (jars, classes string, err error) {
	pom, pomErr := javaSources.ReadFile("flinksql/pom.xml")
	stream, streamErr := javaSources.ReadFile("flink/Queries.java")
	source, sourceErr := javaSources.ReadFile("flinksql/Sql.java")
	if err := errors.Join(pomErr, streamErr, sourceErr); err != nil {
		return "", "", err
	}
	if jars, err = jvm.DownloadJars(dataStreamVersion+"-sql-kafka", pom); err != nil {
		return "", "", err
	}
	shared, err := jvm.CompileClass("Queries", stream, jars) // the Queries classes include the event generator
	if err != nil {
		return "", "", err
	}
	classes, err = jvm.CompileClass("Sql", source, shared+":"+jars)
	return jars, classes + ":" + shared, err
}

// runOnFlinkSQL runs the query's Flink SQL implementation.
func runOnFlinkSQL(ctx context.Context, q nexmark.Query, c nexmark.Config) (nexmark.Result, error) {
	jars, classes, err := prepareFlinkSQL()
	if err != nil {
		return nexmark.Result{}, err
	}
	return runJava(ctx, classes+":"+jars+"/*", "Sql", q, c)
}
