// Package outages stops real servers under running jobs. Its test is skipped unless ".ci/soak outages" runs it.
package outages
