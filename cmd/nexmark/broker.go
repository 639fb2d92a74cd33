package main

import (
	"fmt"
	"time"
)

// A brokerCPUMeter measures the broker CPU time caused by a job. A nil brokerCPUMeter measures nothing.
type brokerCPUMeter struct {
	cpu        func() (time.Duration, error) // cumulative since the broker started
	idleCores  float64                       // CPU cores that the broker uses without a client
	cpuAtStart time.Duration
}

// Idle usage is the minimum over several samples, because the broker may still be JIT-compiling or cleaning up.
const (
	idleSamples        = 2
	idleSampleInterval = time.Second
)

func (o options) startBrokerCPUMeter() (*brokerCPUMeter, error) {
	if o.brokerPID == 0 {
		return nil, nil
	}
	m, err := newBrokerCPUMeter(func() (time.Duration, error) { return processCPUTime(o.brokerPID) }, time.Sleep)
	if err != nil {
		return nil, fmt.Errorf("-broker-pid: reading the CPU time of process %d: %w; it must run on this machine, on Linux", o.brokerPID, err)
	}
	return m, nil
}

func newBrokerCPUMeter(cpu func() (time.Duration, error), sleep func(time.Duration)) (*brokerCPUMeter, error) {
	m := &brokerCPUMeter{cpu: cpu}
	for sample := range idleSamples + 1 {
		if sample > 0 {
			sleep(idleSampleInterval)
		}
		now, err := cpu()
		if err != nil {
			return nil, err
		}
		if cores := (now - m.cpuAtStart).Seconds() / idleSampleInterval.Seconds(); sample == 1 || cores < m.idleCores {
			m.idleCores = cores
		}
		m.cpuAtStart = now
	}
	return m, nil
}

// addJobCPUTime measures the CPU time that the broker spent on the job that has just ended. It adds the time to
// used.cpu and also returns it in seconds.
func (m *brokerCPUMeter) addJobCPUTime(used *resourceUsage, wall time.Duration) (*float64, error) {
	if m == nil {
		return nil, nil
	}
	now, err := m.cpu()
	if err != nil {
		return nil, fmt.Errorf("-broker-pid: %w", err)
	}
	caused := max(0, now-m.cpuAtStart-time.Duration(m.idleCores*float64(wall)))
	used.cpu += caused
	seconds := caused.Seconds()
	return &seconds, nil
}
