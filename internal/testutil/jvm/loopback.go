package jvm

import _ "embed"

//go:embed Loopback.java
var loopbackSource []byte

// OnLoopback returns the arguments of java that precede a main class from the given class path. A server of that program
// which specifies only a port then listens on the loopback address instead of all interfaces. Beam's servers need this,
// because they ignore their configured host.
func OnLoopback(classPath string) ([]string, error) {
	launcher, err := CompileClass("Loopback", loopbackSource, "")
	if err != nil {
		return nil, err
	}

	// Beam uploads the class path with each job, and fails if it contains a directory.
	return []string{"--add-opens=java.base/java.net=ALL-UNNAMED", "-Xbootclasspath/a:" + launcher, "-cp", classPath, "Loopback"}, nil
}
