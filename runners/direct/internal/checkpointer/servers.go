package checkpointer

import "encoding/json"

// This file stores the job's history of servers. Each manifest has it, for a job that is restored elsewhere. A commit
// follows its checkpoint, so the state directory also has a file that is written when the history grows.

const serversFileName = "SERVERS"

// restoreServers loads the history.
func (d *directorySaver) restoreServers() error {
	history := d.jobState.Servers
	if history == nil {
		return nil
	}
	content, err := d.store.Note(serversFileName)
	if err != nil {
		return err
	}

	// A damaged file counts as missing, which loses only the newest facts.
	var facts []string
	if json.Unmarshal(content, &facts) == nil {
		history.Restore(facts)
		d.savedServerFacts = len(facts)
	}
	if from := d.restorePlan.From; from != nil && (from.Servers != nil || facts == nil) {
		history.Restore(from.Servers)
	}
	return nil
}

// saveServers writes the history if it has grown. A failure does not fail the job, because the next call retries.
func (d *directorySaver) saveServers() {
	facts := d.jobState.Servers.Facts()
	if len(facts) <= d.savedServerFacts {
		return
	}
	content, _ := json.Marshal(facts) // strings always have an encoding
	if err := d.store.SetNote(serversFileName, content); err != nil {
		d.Log.Warn("cannot record which servers have worked, so a new process may not wait for them", "error", err)
		return
	}
	d.savedServerFacts = len(facts)
}
