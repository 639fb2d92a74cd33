//go:build unix

package engines

import (
	"context"
	"errors"

	"github.com/millrace/millrace/testing/internal/jvm"
	"github.com/millrace/millrace/testing/nexmark"
)

// notInSQL are the queries that Sql.java lacks. Q6 is an OVER window of rows that change, which Flink's own
// suite leaves out. Q10 and Q13 need connectors. Q12 would lose its last window when the input ends. Within
// is not of Nexmark.
var notInSQL = []nexmark.Query{nexmark.Q6, nexmark.Q10, nexmark.Q12, nexmark.Q13, nexmark.Within}

// flinkSQL returns the folder with Flink and its planner, and the class path of the compiled queries.
func flinkSQL() (jars, classes string, err error) {
	pom, pomErr := sources.ReadFile("flinksql/pom.xml")
	stream, streamErr := sources.ReadFile("flink/Queries.java")
	source, sourceErr := sources.ReadFile("flinksql/Sql.java")
	if err := errors.Join(pomErr, streamErr, sourceErr); err != nil {
		return "", "", err
	}
	if jars, err = jvm.Jars(dataStreamVersion+"-sql-kafka", pom); err != nil {
		return "", "", err
	}
	shared, err := jvm.Classes("Queries", stream, jars) // it has the generator
	if err != nil {
		return "", "", err
	}
	classes, err = jvm.Classes("Sql", source, shared+":"+jars)
	return jars, classes + ":" + shared, err
}

// onFlinkSQL runs the query as it is written in Flink SQL.
func onFlinkSQL(ctx context.Context, q nexmark.Query, c nexmark.Config) (nexmark.Result, error) {
	jars, classes, err := flinkSQL()
	if err != nil {
		return nexmark.Result{}, err
	}
	return runJava(ctx, classes+":"+jars+"/*", "Sql", q, c)
}
