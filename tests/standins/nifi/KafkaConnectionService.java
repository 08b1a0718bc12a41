package org.apache.nifi.kafka.service.api;

import java.util.Map;
import org.apache.kafka.clients.producer.Producer;
import org.apache.nifi.controller.ControllerService;

/** What PublishKafka asks of a connection; a stand-in, as NiFi's own Kafka archives are in no registry. */
public interface KafkaConnectionService extends ControllerService {
    /** A producer with these settings beside the connection's own. */
    Producer<byte[], byte[]> producer(Map<String, Object> settings);
}
