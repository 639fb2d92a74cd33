package jvm

import (
	"fmt"
	"strings"
	"time"
)

// BeamVersion is the version of Apache Beam's job service.
const BeamVersion = "2.77.0"

// JobService returns a job service of Beam that keeps its artifacts in dir. Its Mark must be among its arguments.
func JobService(name, dir string) Service {
	return Service{Name: name, Dir: dir, Mark: "--artifacts-dir=" + dir, Ready: "JobService started", Limit: time.Minute}
}

// JobServiceArgs returns the main class of a job service, and the arguments that are the same for all engines.
func JobServiceArgs(class string, port int) []string {
	return []string{class, "--job-host=localhost", fmt.Sprint("--job-port=", port), "--artifact-port=0", "--expansion-port=-1"}
}

// OpenPackages returns the options that allow reflection on packages of java.base. White space separates the packages.
func OpenPackages(packages string) (options []string) {
	for name := range strings.FieldsSeq(packages) {
		options = append(options, "--add-opens=java.base/"+name+"=ALL-UNNAMED")
	}
	return options
}
