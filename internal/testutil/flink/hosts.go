package flink

import (
	"fmt"
	"os/exec"
	"strings"
)

// SecondHostNamespace is the name of the network namespace that simulates a second host. A veth pair connects it to this host.
const SecondHostNamespace = "millrace-host"

const (
	remoteComponent = taskManager + "2" // the component on the second host
	vethName        = "millrace0"       // this host's end of the veth pair
	localIP         = "10.213.77.1"
	remoteIP        = "10.213.77.2"
)

// address returns a component's listen address.
func (c Cluster) address(name string) string {
	switch {
	case !c.Hosts:
		return "localhost"
	case name == remoteComponent:
		return remoteIP
	}
	return localIP
}

// createSecondHost creates the second host unless it exists.
func createSecondHost() error {
	if runIPCommand("link", "show", vethName) == nil {
		return HealNetwork()
	}
	for _, command := range []string{
		"netns add " + SecondHostNamespace,
		"link add " + vethName + " type veth peer name cable netns " + SecondHostNamespace,
		"address add " + localIP + "/30 dev " + vethName,
		"link set " + vethName + " up",
		"-n " + SecondHostNamespace + " address add " + remoteIP + "/30 dev cable",
		"-n " + SecondHostNamespace + " link set cable up",
		"-n " + SecondHostNamespace + " link set lo up",
	} {
		if err := runIPCommand(strings.Fields(command)...); err != nil {
			return err
		}
	}
	return nil
}

// PartitionNetwork creates a network partition between the two hosts.
func PartitionNetwork() error { return runIPCommand("link", "set", vethName, "down") }

// HealNetwork heals the partition created by [PartitionNetwork].
func HealNetwork() error { return runIPCommand("link", "set", vethName, "up") }

// removeSecondHost removes the second host if it exists.
func removeSecondHost() error {
	if runIPCommand("link", "show", vethName) != nil {
		return nil
	}
	return runIPCommand("netns", "delete", SecondHostNamespace) // also removes the veth pair
}

func runIPCommand(args ...string) error {
	if out, err := exec.Command("ip", args...).CombinedOutput(); err != nil {
		return fmt.Errorf("ip %s: %w; a second host requires Linux, root privileges and the ip command\n%s", strings.Join(args, " "), err, out)
	}
	return nil
}
