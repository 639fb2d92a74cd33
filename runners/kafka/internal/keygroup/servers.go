package keygroup

// This file stores the worker's history of servers in each of its key groups. A worker that opens a key group adds that
// history to its own.

const serversValueName = "servers"

func (g *Group) restoreServers() error {
	var facts []string
	if err := g.changelog.readValue(serversValueName, &facts); err != nil {
		return err
	}
	if isNew := g.previousOwners == nil; facts != nil || !isNew {
		g.host.Servers.Restore(facts)
	}
	return nil
}

func (g *Group) saveServers() {
	if g.host.Servers != nil {
		g.changelog.writeValue(serversValueName, g.host.Servers.Facts())
	}
}
