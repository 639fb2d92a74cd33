// Package spark starts and stops a local Apache Spark with Apache Beam's job service. It requires Java 17 and Maven.
//
// Invariant: the package stops only a process that was started for the same directory, and writes only to that
// directory and the user's cache directory.
package spark

import (
	_ "embed"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/testutil/jvm"
)

//go:embed pom.xml
var pom string

const version = "3.5.5"

// taskAttempts is above local mode's default of 1, so that Spark retries a failed task as it does on a cluster.
const taskAttempts = 2

// reflectedPackages lists the packages on which Spark uses reflection.
const reflectedPackages = `java.lang java.lang.invoke java.lang.reflect java.io java.nio java.util java.util.concurrent
	java.util.concurrent.atomic sun.nio.ch sun.nio.cs sun.security.action sun.util.calendar`

// A Local is a single-process Spark embedded in the job service. It runs one job at a time. Its log is in Dir.
type Local struct {
	Dir   string
	Port  int // job service port
	Cores int // number of concurrent tasks
}

func (l Local) service() jvm.Service { return jvm.JobService("Spark", l.Dir) }

// Up starts Spark unless it is running.
func (l Local) Up() error {
	temporary := filepath.Join(l.Dir, "tmp")
	if err := os.MkdirAll(temporary, 0o755); err != nil {
		return err
	}
	logConfigPath := filepath.Join(l.Dir, "log4j2.properties")
	if err := os.WriteFile(logConfigPath, []byte(logConfig), 0o644); err != nil {
		return err
	}

	filled := strings.NewReplacer("${spark}", version, "${beam}", jvm.BeamVersion).Replace(pom)
	jars, err := jvm.DownloadJars("spark-"+version+"-beam-"+jvm.BeamVersion, []byte(filled))
	if err != nil {
		return err
	}
	launcher, err := jvm.OnLoopback(jars + "/*")
	if err != nil {
		return err
	}

	options := []string{
		"-Xmx2g", "-Djava.io.tmpdir=" + temporary, "-Dlog4j2.configurationFile=" + logConfigPath,
		// Spark passes explicit addresses to its servers, so the launcher's default does not apply to them.
		"-Dspark.driver.host=127.0.0.1", "-Dspark.driver.bindAddress=127.0.0.1", "-Dspark.ui.enabled=false",
		// Otherwise each union of inputs adds up their partitions, and most tasks are empty.
		fmt.Sprint("-Dspark.default.parallelism=", l.Cores),
	}
	s := l.service()
	server := jvm.JobServiceArgs("org.apache.beam.runners.spark.SparkJobServerDriver", l.Port)
	server = append(server, fmt.Sprintf("--spark-master-url=local[%d,%d]", l.Cores, taskAttempts), s.Mark)
	return s.Up(slices.Concat(jvm.OpenPackages(reflectedPackages), options, launcher, server)...)
}

// logConfig keeps warnings, and the line that shows that the job service is ready.
const logConfig = `appender.console.type = Console
appender.console.name = console
appender.console.layout.type = PatternLayout
appender.console.layout.pattern = %d{HH:mm:ss.SSS} %p %c{1}: %m%n%ex
rootLogger.level = warn
rootLogger.appenderRef.console.ref = console
logger.jobs.name = org.apache.beam.runners.jobsubmission
logger.jobs.level = info
`

// Down stops Spark.
func (l Local) Down() error { return l.service().Down() }
