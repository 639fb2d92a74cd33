//go:build unix

// Package engines runs the benchmark's queries on other stream processors, which it starts and stops on this
// machine. Flink and Kafka Streams require Java 17 and Maven.
//
// Invariant: Run returns only after every process that it started has exited, so that the operating system includes
// their CPU time in the child usage of this process.
package engines

import (
	"bytes"
	"context"
	"embed"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"github.com/millrace/millrace/internal/nexmark/pipeline"
	"github.com/millrace/millrace/internal/nexmark/topic"
	"github.com/millrace/millrace/internal/testutil/flink"
	"github.com/millrace/millrace/internal/testutil/jvm"
	"github.com/millrace/millrace/testing/nexmark"
)

// An Engine is another stream processor. Prepare downloads and builds what Run needs, unless it is cached.
type Engine struct {
	Prepare func(context.Context) error
	Run     func(context.Context, nexmark.Query, nexmark.Config) (nexmark.Result, error)
}

// Queries returns the queries that the named engine implements.
func Queries(engine string) []nexmark.Query {
	switch engine {
	case "flink-datastream":
		return nexmark.Queries()
	case "kafka-streams":
		return []nexmark.Query{nexmark.Q5, nexmark.Q8}
	case "flink-sql":
		return slices.DeleteFunc(nexmark.AllQueries(), func(q nexmark.Query) bool { return slices.Contains(queriesOmittedFromSQL, q) })
	}
	return nexmark.AllQueries()
}

// All returns the engines by name.
func All() map[string]Engine {
	return map[string]Engine{
		"flink":            {func(context.Context) error { return flink.FetchDefaultJars() }, runOnFlink},
		"flink-datastream": {func(context.Context) error { _, _, err := prepareDataStream(); return err }, runOnDataStream},
		"flink-sql":        {func(context.Context) error { _, _, err := prepareFlinkSQL(); return err }, runOnFlinkSQL},
		"prism":            {func(context.Context) error { _, err := buildPrismLauncher(); return err }, runOnPrism},
	}
}

// runOnFlink runs Millrace's pipeline on Flink. The input is bounded, so there are no checkpoints.
func runOnFlink(ctx context.Context, q nexmark.Query, c nexmark.Config) (result nexmark.Result, err error) {
	dir, remove, err := makeTempDir()
	if err != nil {
		return result, err
	}
	defer remove()
	port, err := freePort()
	if err != nil {
		return result, err
	}
	service := flink.Local{Dir: dir, Port: port}
	if err := service.Up(); err != nil {
		return result, err
	}
	defer func() { err = errors.Join(err, service.Down()) }()
	c.Endpoint = fmt.Sprint("localhost:", port)
	return pipeline.Generated.RunDistributed(ctx, q, c)
}

//go:embed flink flinksql kafkastreams
var javaSources embed.FS

const dataStreamVersion = "flink-2.3.0"

// DataStreamJars returns the directory of the jars of Flink and its Kafka connector.
func DataStreamJars() (string, error) { return jarsForPOM(dataStreamVersion+"-kafka", "flink/pom.xml") }

func jarsForPOM(name, pomFile string) (string, error) {
	pom, err := javaSources.ReadFile(pomFile)
	if err != nil {
		return "", err
	}
	return jvm.DownloadJars(name, pom)
}

// prepareDataStream returns the directories of Flink's jars and of the compiled queries.
func prepareDataStream() (jars, classes string, err error) {
	source, err := javaSources.ReadFile("flink/Queries.java")
	if err != nil {
		return "", "", err
	}
	if jars, err = DataStreamJars(); err != nil {
		return "", "", err
	}
	classes, err = jvm.CompileClass("Queries", source, jars)
	return jars, classes, err
}

// runOnDataStream runs the query's native Flink DataStream implementation.
func runOnDataStream(ctx context.Context, q nexmark.Query, c nexmark.Config) (result nexmark.Result, err error) {
	jars, classes, err := prepareDataStream()
	if err != nil {
		return result, err
	}
	return runJava(ctx, classes+":"+jars+"/*", "Queries", q, c)
}

// DataStreamsFrom returns a Run function for flink-datastream that reads the events from Kafka.
func DataStreamsFrom(at topic.Place) func(context.Context, nexmark.Query, nexmark.Config) (nexmark.Result, error) {
	return func(ctx context.Context, q nexmark.Query, c nexmark.Config) (result nexmark.Result, err error) {
		jars, classes, err := prepareDataStream()
		if err != nil {
			return result, err
		}
		return runJava(ctx, classes+":"+jars+"/*", "Queries", q, c, strings.Join(at.Brokers, ","), at.Name(c.Events))
	}
}

// runJava runs the query with a Java class that embeds its stream processor. The variadic arguments are appended to the
// command line.
func runJava(ctx context.Context, classPath, class string, q nexmark.Query, c nexmark.Config, extraArgs ...string) (result nexmark.Result, err error) {
	dir, remove, err := makeTempDir()
	if err != nil {
		return result, err
	}
	defer remove()
	args := append(flink.JVMOptions(), "-Dorg.slf4j.simpleLogger.defaultLogLevel=warn", "-Xms1g", "-Xmx6g", "-cp", classPath,
		class, string(q), fmt.Sprint(c.Events), fmt.Sprint(c.Parallelism), fmt.Sprint(c.CheckpointEvery.Milliseconds()), dir)
	cmd := exec.CommandContext(ctx, "java", append(args, extraArgs...)...)
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		return result, fmt.Errorf("java %s: %w\n%s", class, err, stderr.Bytes())
	}
	lines := bytes.Split(bytes.TrimSpace(out), []byte("\n"))
	if err := json.Unmarshal(lines[len(lines)-1], &result); err != nil {
		return result, fmt.Errorf("java %s: reading its result: %w\n%s", class, err, out)
	}
	return result, nil
}

// buildPrismLauncher builds the Prism launcher, which is in a separate module, and returns its path.
var buildPrismLauncher = sync.OnceValues(func() (string, error) {
	module, err := exec.Command("go", "list", "-f", "{{.Module.Dir}}", "github.com/millrace/millrace").Output()
	if err != nil {
		return "", fmt.Errorf("prism: locating the launcher's source: %w; run the benchmark within the repository", err)
	}
	cache, err := os.UserCacheDir()
	if err != nil {
		return "", err
	}
	program := filepath.Join(cache, "millrace", "prism")
	build := exec.Command("go", "build", "-o", program, "./serve")
	build.Dir = filepath.Join(strings.TrimSpace(string(module)), "testing", "prism")
	if out, err := build.CombinedOutput(); err != nil {
		return "", fmt.Errorf("prism: building the launcher: %w\n%s", err, out)
	}
	return program, nil
})

func runOnPrism(ctx context.Context, q nexmark.Query, c nexmark.Config) (result nexmark.Result, err error) {
	program, err := buildPrismLauncher()
	if err != nil {
		return result, err
	}
	cmd := exec.CommandContext(ctx, program)
	stdin, err := cmd.StdinPipe() // the process exits when stdin is closed
	if err != nil {
		return result, err
	}
	stdout, err := cmd.StdoutPipe()
	if err != nil {
		return result, err
	}
	if err := cmd.Start(); err != nil {
		return result, err
	}
	defer func() { err = errors.Join(err, stdin.Close(), cmd.Wait()) }()
	if _, err := fmt.Fscanln(stdout, &c.Endpoint); err != nil {
		return result, fmt.Errorf("prism: reading the job service address: %w", err)
	}
	go io.Copy(io.Discard, stdout)
	return pipeline.Generated.RunDistributed(ctx, q, c)
}

func makeTempDir() (dir string, remove func(), err error) {
	dir, err = os.MkdirTemp("", "nexmark-engine-")
	return dir, func() { os.RemoveAll(dir) }, err
}

func freePort() (int, error) {
	l, err := net.Listen("tcp", "localhost:0")
	if err != nil {
		return 0, err
	}
	defer l.Close()
	return l.Addr().(*net.TCPAddr).Port, nil
}
