// Package flink starts and stops a local Apache Flink with Apache Beam's job service. It requires Java 25 and Maven.
//
// Invariant: the package stops only processes that were started for the same directory, and writes only to that
// directory and the user's cache directory. The network namespace that simulates a second host is shared by all
// clusters on the machine, so stopping any cluster removes it.
package flink

import (
	"cmp"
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

// DefaultVersion is the newest version of Flink for which Beam has a runner.
const DefaultVersion = "2.1.3"

// FetchJars returns the directory with the jars of a Flink version and of Beam's runner for it.
func FetchJars(version string) (string, error) {
	version = cmp.Or(version, DefaultVersion)
	parts := strings.Split(version, ".")
	if len(parts) != 3 {
		return "", fmt.Errorf("the Flink version %q must have three parts, as in %s", version, DefaultVersion)
	}
	filled := strings.NewReplacer("${flink}", version, "${flink.minor}", parts[0]+"."+parts[1], "${beam}", jvm.BeamVersion).Replace(pom)
	return jvm.DownloadJars("flink-"+version+"-beam-"+jvm.BeamVersion, []byte(filled))
}

// A Local is a single-process Flink embedded in the job service. Its log is in Dir.
type Local struct {
	Dir     string
	Port    int    // job service port
	Version string // Flink version; empty means DefaultVersion
}

func (l Local) service() jvm.Service { return jvm.JobService("Flink", l.Dir) }

// FetchDefaultJars downloads the jars that Up needs, unless they are cached.
func FetchDefaultJars() error {
	_, err := FetchJars(DefaultVersion)
	return err
}

// Up starts Flink unless it is running.
func (l Local) Up() error {
	if err := os.MkdirAll(l.Dir, 0o755); err != nil {
		return err
	}
	jars, err := FetchJars(l.Version)
	if err != nil {
		return err
	}
	launcher, err := jvm.OnLoopback(jars + "/*")
	if err != nil {
		return err
	}
	if err := os.WriteFile(filepath.Join(l.Dir, "config.yaml"), []byte(embeddedConfig), 0o644); err != nil {
		return err
	}
	s := l.service()
	args := slices.Concat(JVMOptions(), []string{"-Xmx2g"}, launcher, jobServerArgs(l.Port, "[local]"))
	return s.Up(append(args, "--flink-conf-dir="+l.Dir, s.Mark)...)
}

// embeddedConfig configures the cluster that the job service starts for each job.
const embeddedConfig = `rest.bind-address: localhost
jobmanager.bind-host: localhost
taskmanager.bind-host: localhost
`

// Down stops Flink.
func (l Local) Down() error { return l.service().Down() }

// jobServerArgs returns the job service's main class and arguments, except for the artifacts directory.
func jobServerArgs(port int, flink string) []string {
	return append(jvm.JobServiceArgs("org.apache.beam.runners.flink.FlinkJobServerDriver", port), "--flink-master="+flink)
}

// JVMOptions returns the JVM options that every Flink process needs.
func JVMOptions() []string {
	args := []string{"-Dorg.slf4j.simpleLogger.defaultLogLevel=info", "-Dorg.slf4j.simpleLogger.showDateTime=true", "-Dorg.slf4j.simpleLogger.dateTimeFormat=HH:mm:ss.SSS"}
	return append(args, jvm.OpenPackages(addOpensPackages)...) // Flink uses reflection on these packages
}

const addOpensPackages = `java.lang java.util java.util.concurrent java.util.concurrent.atomic java.util.concurrent.locks java.net java.io java.nio
	java.lang.reflect java.text java.time sun.nio.ch sun.net.util`
