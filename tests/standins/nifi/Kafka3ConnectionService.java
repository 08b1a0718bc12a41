package org.apache.nifi.kafka.service;

import java.util.HashMap;
import java.util.List;
import java.util.Map;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.Producer;
import org.apache.kafka.common.serialization.ByteArraySerializer;
import org.apache.nifi.annotation.behavior.DynamicProperty;
import org.apache.nifi.annotation.lifecycle.OnEnabled;
import org.apache.nifi.components.PropertyDescriptor;
import org.apache.nifi.components.Validator;
import org.apache.nifi.controller.AbstractControllerService;
import org.apache.nifi.controller.ConfigurationContext;
import org.apache.nifi.expression.ExpressionLanguageScope;
import org.apache.nifi.kafka.service.api.KafkaConnectionService;

/** A connection to real brokers, with the names, defaults and allowable values of NiFi's Kafka3ConnectionService. */
@DynamicProperty(name = "A setting of the client", value = "Its value", description = "Given to the client",
        expressionLanguageScope = ExpressionLanguageScope.ENVIRONMENT)
public class Kafka3ConnectionService extends AbstractControllerService implements KafkaConnectionService {
    private static final PropertyDescriptor SERVERS = property("bootstrap.servers", "Bootstrap Servers", null);
    private static final PropertyDescriptor PROTOCOL =
            one("security.protocol", "Security Protocol", "PLAINTEXT", "PLAINTEXT", "SSL", "SASL_PLAINTEXT", "SASL_SSL");
    private static final PropertyDescriptor MECHANISM =
            one("sasl.mechanism", "SASL Mechanism", "GSSAPI", "GSSAPI", "PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512");
    private static final PropertyDescriptor USER = sasl("sasl.username", "SASL Username", false);
    private static final PropertyDescriptor PASSWORD = sasl("sasl.password", "SASL Password", true);
    private static final List<PropertyDescriptor> PROPERTIES = List.of(SERVERS, PROTOCOL, MECHANISM, USER, PASSWORD,
            one("isolation.level", "Transaction Isolation Level", "read_committed", "read_committed", "read_uncommitted"),
            property("max.poll.records", "Max Poll Records", "10000"),
            property("default.api.timeout.ms", "Client Timeout", "60 sec"),
            property("max.block.ms", "Max Metadata Wait Time", "5 sec"),
            property("ack.wait.time", "Acknowledgment Wait Time", "5 sec"));

    private final Map<String, Object> settings = new HashMap<>();

    private static PropertyDescriptor.Builder named(String name, String shown, String value) {
        return new PropertyDescriptor.Builder().name(name).displayName(shown).defaultValue(value).required(true);
    }

    private static PropertyDescriptor property(String name, String shown, String value) {
        return named(name, shown, value).addValidator(Validator.VALID).build();
    }

    private static PropertyDescriptor one(String name, String shown, String value, String... allowed) {
        return named(name, shown, value).allowableValues(allowed).build();
    }

    private static PropertyDescriptor sasl(String name, String shown, boolean secret) {
        return named(name, shown, null).addValidator(Validator.VALID).sensitive(secret)
                .dependsOn(MECHANISM, "PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512").build();
    }

    @Override
    protected List<PropertyDescriptor> getSupportedPropertyDescriptors() {
        return PROPERTIES;
    }

    @Override
    protected PropertyDescriptor getSupportedDynamicPropertyDescriptor(String name) {
        return new PropertyDescriptor.Builder().name(name).dynamic(true).addValidator(Validator.VALID).build();
    }

    @OnEnabled
    public void enabled(ConfigurationContext context) {
        settings.clear();
        for (PropertyDescriptor property : List.of(SERVERS, PROTOCOL)) {
            settings.put(property.getName(), context.getProperty(property).getValue());
        }
        context.getProperties().forEach((property, value) -> {
            if (property.isDynamic()) {
                settings.put(property.getName(), value);
            }
        });
        settings.put("max.block.ms", 5000);
    }

    @Override
    public Producer<byte[], byte[]> producer(Map<String, Object> more) {
        Map<String, Object> all = new HashMap<>(settings);
        all.putAll(more);
        ClassLoader before = Thread.currentThread().getContextClassLoader();
        Thread.currentThread().setContextClassLoader(KafkaProducer.class.getClassLoader());
        try {
            return new KafkaProducer<>(all, new ByteArraySerializer(), new ByteArraySerializer());
        } finally {
            Thread.currentThread().setContextClassLoader(before);
        }
    }
}
