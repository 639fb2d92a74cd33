package flinkjar

import (
	"context"
	_ "embed"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
)

//go:embed pom.xml
var pom string

var versionPattern = regexp.MustCompile(`^(\d+\.\d+)(\.\d+)?$`)

// Fetch makes Maven copy Beam's runner for a version of Flink, and its dependencies, into dir. Maven applies the user's
// mirrors and caches the downloads.
func Fetch(ctx context.Context, flinkVersion, dir string) error {
	match := versionPattern.FindStringSubmatch(flinkVersion)
	if match == nil {
		return fmt.Errorf("invalid Flink version %q; it must have the form 1.20 or 1.20.3", flinkVersion)
	}
	if err := os.WriteFile(filepath.Join(dir, "pom.xml"), []byte(strings.ReplaceAll(pom, "${flink.minor}", match[1])), 0o600); err != nil {
		return err
	}

	cmd := exec.CommandContext(ctx, "mvn", "-q", "-B", "dependency:copy-dependencies", "-DoutputDirectory=.")
	cmd.Dir = dir
	if out, err := cmd.CombinedOutput(); err != nil {
		cause, _, _ := strings.Cut(string(out), "\n")
		return fmt.Errorf("fetching Beam's runner for Flink %s with Maven: %w %s", match[1], err, cause)
	}
	return nil
}
