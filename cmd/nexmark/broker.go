package main

import (
	"fmt"
	"time"
)

// A brokerMeter measures the CPU time that a run causes in a broker. A nil one measures nothing.
type brokerMeter struct {
	cpu    func() (time.Duration, error) // since the broker's start
	idle   float64                       // cores that it uses without a client
	before time.Duration
}

// The idle share is that of the quietest of some looks. In the others, the broker may still compile or tidy up.
const (
	idleLooks = 2
	idleLook  = time.Second
)

func (o options) watchBroker() (*brokerMeter, error) {
	if o.brokerPID == 0 {
		return nil, nil
	}
	m, err := newBrokerMeter(func() (time.Duration, error) { return cpuOf(o.brokerPID) }, time.Sleep)
	if err != nil {
		return nil, fmt.Errorf("-broker-pid: reading the CPU time of process %d: %w; it must run on this machine, on Linux", o.brokerPID, err)
	}
	return m, nil
}

func newBrokerMeter(cpu func() (time.Duration, error), sleep func(time.Duration)) (*brokerMeter, error) {
	m := &brokerMeter{cpu: cpu}
	for look := range idleLooks + 1 {
		if look > 0 {
			sleep(idleLook)
		}
		now, err := cpu()
		if err != nil {
			return nil, err
		}
		if share := (now - m.before).Seconds() / idleLook.Seconds(); look == 1 || share < m.idle {
			m.idle = share
		}
		m.before = now
	}
	return m, nil
}

// addTo adds the broker's part of a run that has just ended, and returns that part in seconds.
func (m *brokerMeter) addTo(used *usage, wall time.Duration) (*float64, error) {
	if m == nil {
		return nil, nil
	}
	now, err := m.cpu()
	if err != nil {
		return nil, fmt.Errorf("-broker-pid: %w", err)
	}
	caused := max(0, now-m.before-time.Duration(m.idle*float64(wall)))
	used.cpu += caused
	seconds := caused.Seconds()
	return &seconds, nil
}
