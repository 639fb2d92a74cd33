package flink

import (
	"io"
	"os"
	"os/exec"
	"slices"
)

// Run submits c.Jar to the running session cluster with Flink's command-line client, from c.Savepoint if that is set.
func (c Cluster) Run(output io.Writer) error {
	jars, err := FetchJars(c.Version)
	if err != nil {
		return err
	}
	flink, err := classPathWithoutBeam(jars)
	if err != nil {
		return err
	}

	args := slices.Concat(JVMOptions(), []string{"-cp", distributionClassPath(flink), "org.apache.flink.client.cli.CliFrontend", "run", "--detached"})
	if c.Savepoint != "" {
		args = append(args, "-s", c.Savepoint)
	}
	cmd := exec.Command("java", append(args, c.Jar)...)
	cmd.Env = append(os.Environ(), "FLINK_CONF_DIR="+c.Dir)
	cmd.Stdout = output
	cmd.Stderr = output
	return cmd.Run()
}
