package distributed

import (
	"encoding/json"
	"fmt"
	"log/slog"
	"maps"
	"path/filepath"

	"github.com/millrace/millrace/model"
)

// The launchSettings are passed in the same ways as the program's arguments.
const (
	optionLaunchSettings = "millrace_launch"
	launchSettingsEnvVar = "MILLRACE_LAUNCH"
)

// launchSettings are the fields of the submitting [Runner] that its launched workers must share. The program's arguments
// do not determine them, because a registered runner may have set them.
type launchSettings struct {
	KeyGroups    int    `json:"keyGroups"`
	AllowDropped bool   `json:"allowDropped"`
	StateMemory  int64  `json:"stateMemory,omitempty"`
	LocalDir     string `json:"localDir,omitempty"`
	// Paths is the result of localPaths in the submitting process.
	Paths map[string]string `json:"paths,omitempty"`
}

func (r *Runner) encodedLaunchSettings(p *model.Pipeline) string {
	s := launchSettings{r.KeyGroups, r.AllowDropped, r.StateMemory, r.LocalDir, localPaths(p)}
	text, _ := json.Marshal(s) // these types always have an encoding
	return string(text)
}

// applyLaunchSettings copies the submitter's settings to a launched worker. Without them, its arguments apply.
func (r *Runner) applyLaunchSettings() error {
	if r.Launch == nil || r.Launch.settings == "" {
		return nil
	}
	var s launchSettings
	if err := json.Unmarshal([]byte(r.Launch.settings), &s); err != nil {
		return fmt.Errorf("distributed: invalid settings for a launched worker: %w; do not set the option %s or the variable %s", err, optionLaunchSettings, launchSettingsEnvVar)
	}
	r.KeyGroups = s.KeyGroups
	r.StateMemory = s.StateMemory
	r.LocalDir = s.LocalDir
	r.AllowDropped = r.AllowDropped || s.AllowDropped
	r.Launch.submittedPaths = s.Paths
	return nil
}

// localPaths maps the name of each source and sink on a local file system to its absolute path.
func localPaths(p *model.Pipeline) map[string]string {
	paths := settingsOf(p).Locations
	maps.DeleteFunc(paths, func(_, location string) bool { return !filepath.IsAbs(location) })
	return paths
}

// warnOfRelativePaths names the files that this worker resolves differently from the submitting process. That is not an
// error, because a deployment may choose the working directory of its workers for this purpose.
func (l *Launch) warnOfRelativePaths(p *model.Pipeline, logger *slog.Logger) {
	own := localPaths(p)
	for _, name := range sortedKeys(own) {
		submitted := l.submittedPaths[name]
		if submitted == "" || submitted == own[name] {
			continue
		}
		logger.Warn("a relative path refers to another location on this worker than in the submitting process",
			"transform", name, "worker", own[name], "submitted", submitted,
			"to do", "use an absolute path that all workers share, or an object store URL")
	}
}
