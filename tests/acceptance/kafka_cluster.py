"""Installs Apache Kafka in advance, for the scripts that run real brokers."""

from support import kafka_cluster

if __name__ == "__main__":
    kafka_cluster.class_path()
