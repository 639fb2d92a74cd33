package flink

import (
	_ "embed"
	"path/filepath"

	"github.com/millrace/millrace/internal/testutil/jvm"
)

//go:embed ClasspathScanningResourcesDetector.java
var emptyDetector []byte

// classPaths returns the class paths of Flink's processes and of the job service.
func (c Cluster) classPaths(jars string) (flink, service string, err error) {
	all := jars + "/*"
	if !c.InstallBeam {
		flink, err = classPathWithoutBeam(jars)
		return flink, all, err
	}
	detector, err := jvm.CompileClass("ClasspathScanningResourcesDetector", emptyDetector, jars)
	return all, detector + string(filepath.ListSeparator) + all, err
}
