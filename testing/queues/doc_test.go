// Package queues tests the connectors natsio, mqttio and pubsubio against real servers. It is a separate module
// because of its dependencies.
//
// NATS, also as a cluster, and Google's pstest need only Go. The other tests run if a variable names the server's executable:
// MILLRACE_MOSQUITTO, MILLRACE_RABBITMQ (the rabbitmq-server script, not a distribution's wrapper) and MILLRACE_MOTO.
// The tests start and stop the servers, on 127.0.0.1 and the ports 25620 to 25649.
package queues
