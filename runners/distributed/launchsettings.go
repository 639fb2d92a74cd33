package distributed

import (
	"encoding/json"
	"fmt"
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
}

func (r *Runner) encodedLaunchSettings() string {
	text, _ := json.Marshal(launchSettings{r.KeyGroups, r.AllowDropped, r.StateMemory, r.LocalDir}) // these types always have an encoding
	return string(text)
}

// applyLaunchSettings copies the submitter's settings to a launched worker. Earlier releases submit none.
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
	return nil
}
