import java.io.File;
import java.io.FileOutputStream;
import java.io.StringWriter;
import java.net.URL;
import java.net.URLClassLoader;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.util.ArrayList;
import java.util.List;
import java.util.jar.JarFile;
import java.util.zip.ZipEntry;
import java.util.zip.ZipOutputStream;
import javax.xml.stream.XMLOutputFactory;
import org.apache.nifi.components.ConfigurableComponent;
import org.apache.nifi.documentation.xml.XmlDocumentationWriter;

/**
 * Makes an archive of NiFi (a NAR) from jars, with its manifest of extensions as NiFi itself describes them:
 * Pack FILE ID VERSION PARENT JAR… ; the first jar holds the extensions, the class path all they need.
 */
public final class Pack {
    public static void main(String[] args) throws Exception {
        String id = args[1];
        String version = args[2];
        List<File> jars = new ArrayList<>();
        for (int at = 4; at < args.length; at++) {
            jars.add(new File(args[at]));
        }
        try (ZipOutputStream zip = new ZipOutputStream(new FileOutputStream(args[0]))) {
            zip.setLevel(1);
            for (String folder : new String[] {"META-INF/", "META-INF/bundled-dependencies/", "META-INF/docs/"}) {
                zip.putNextEntry(new ZipEntry(folder));
            }
            put(zip, "META-INF/MANIFEST.MF", """
                    Manifest-Version: 1.0
                    Nar-Group: org.apache.nifi
                    Nar-Id: %s
                    Nar-Version: %s
                    Nar-Dependency-Group: org.apache.nifi
                    Nar-Dependency-Id: %s
                    Nar-Dependency-Version: %s
                    """.formatted(id, version, args[3], version).getBytes(StandardCharsets.UTF_8));
            put(zip, "META-INF/docs/extension-manifest.xml", manifest(jars.get(0), id, version).getBytes(StandardCharsets.UTF_8));
            for (File jar : jars) {
                put(zip, "META-INF/bundled-dependencies/" + jar.getName(), Files.readAllBytes(jar.toPath()));
            }
        }
    }

    private static void put(ZipOutputStream zip, String name, byte[] content) throws Exception {
        zip.putNextEntry(new ZipEntry(name));
        zip.write(content);
    }

    private static String manifest(File jar, String id, String version) throws Exception {
        StringWriter text = new StringWriter();
        text.write("<extensionManifest><groupId>org.apache.nifi</groupId><artifactId>%s</artifactId><version>%s</version><extensions>"
                .formatted(id, version));
        try (JarFile file = new JarFile(jar);
                URLClassLoader loader = new URLClassLoader(new URL[] {jar.toURI().toURL()}, Pack.class.getClassLoader())) {
            for (String kind : new String[] {"org.apache.nifi.processor.Processor", "org.apache.nifi.controller.ControllerService"}) {
                ZipEntry names = file.getEntry("META-INF/services/" + kind);
                if (names == null) {
                    continue;
                }
                for (String name : new String(file.getInputStream(names).readAllBytes(), StandardCharsets.UTF_8).split("\n")) {
                    if (!name.isBlank() && !name.startsWith("#")) {
                        text.write(described(loader, name.trim()));
                    }
                }
            }
        }
        return text + "</extensions></extensionManifest>";
    }

    private static String described(ClassLoader loader, String name) throws Exception {
        StringWriter text = new StringWriter();
        try {
            var extension = (ConfigurableComponent) loader.loadClass(name).getDeclaredConstructor().newInstance();
            var writer = XMLOutputFactory.newInstance().createXMLStreamWriter(text);
            var documentation = new XmlDocumentationWriter(writer);
            documentation.initialize(extension);
            documentation.write(extension);
            writer.flush();
        } catch (LinkageError needsMoreThanWeHave) {
            return "";
        }
        return text.toString();
    }
}
