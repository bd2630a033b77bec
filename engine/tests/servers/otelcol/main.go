// Otelcol is the OTLP receiver of OpenTelemetry's collector, joined to its OTLP exporter. The rest of the collector
// would take minutes to compile. Without a backend, it discards what it accepts.
//
//	otelcol HOST:PORT [BACKEND_URL]
package main

import (
	"context"
	"log"
	"os"

	"go.opentelemetry.io/collector/component"
	"go.opentelemetry.io/collector/component/componenttest"
	"go.opentelemetry.io/collector/confmap"
	"go.opentelemetry.io/collector/consumer"
	"go.opentelemetry.io/collector/consumer/consumertest"
	"go.opentelemetry.io/collector/exporter/exportertest"
	"go.opentelemetry.io/collector/exporter/otlphttpexporter"
	"go.opentelemetry.io/collector/receiver/otlpreceiver"
	"go.opentelemetry.io/collector/receiver/receivertest"
)

func main() {
	var next consumer.Traces = consumertest.NewNop()
	if len(os.Args) > 2 {
		factory := otlphttpexporter.NewFactory()
		config := configure(factory, "endpoint", os.Args[2])
		next = start(factory.CreateTraces(context.Background(), exportertest.NewNopSettings(factory.Type()), config))
	}
	factory := otlpreceiver.NewFactory()
	config := configure(factory, "protocols::http::endpoint", os.Args[1])
	start(factory.CreateTraces(context.Background(), receivertest.NewNopSettings(factory.Type()), config, next))
	select {}
}

func configure(factory component.Factory, key, value string) component.Config {
	config := factory.CreateDefaultConfig()
	check(confmap.NewFromStringMap(map[string]any{key: value}).Unmarshal(config))
	return config
}

func start[T component.Component](part T, err error) T {
	check(err)
	check(part.Start(context.Background(), componenttest.NewNopHost()))
	return part
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
