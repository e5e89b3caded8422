<!--
  The Java and Kotlin peers: their versions, and a profile with the jars of each. peers/maven.py copies the jars into
  the cache and compiles the sources there.
-->
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <groupId>stomp-proto</groupId>
  <artifactId>interop</artifactId>
  <version>1</version>
  <packaging>pom</packaging>

  <properties>
    <!-- INTEROP_ACTIVEMQ, INTEROP_ARTEMIS and so on override these. -->
    <activemq.version>6.4.1</activemq.version>
    <activemq-websocket.version>6.2.8</activemq-websocket.version>
    <artemis.version>2.58.0</artemis.version>
    <!-- This must be the Jetty that the ActiveMQ of `activemq-websocket` is built with. -->
    <jetty.version>11.0.26</jetty.version>
    <kotlin.version>2.4.21</kotlin.version>
    <krossbow.version>9.3.0</krossbow.version>
    <slf4j.version>2.0.20</slf4j.version>
    <spring-boot.version>4.2.0</spring-boot.version>
  </properties>

  <build>
    <plugins>
      <plugin>
        <artifactId>maven-dependency-plugin</artifactId>
        <version>3.11.0</version>
        <configuration>
          <includeScope>runtime</includeScope>
        </configuration>
      </plugin>
    </plugins>
  </build>

  <profiles>
    <profile>
      <id>activemq</id>
      <dependencies>
        <dependency>
          <groupId>org.apache.activemq</groupId>
          <artifactId>activemq-stomp</artifactId>
          <version>${activemq.version}</version>
        </dependency>
        <dependency>
          <groupId>org.apache.activemq</groupId>
          <artifactId>activemq-kahadb-store</artifactId>
          <version>${activemq.version}</version>
        </dependency>
        <dependency>
          <groupId>org.slf4j</groupId>
          <artifactId>slf4j-simple</artifactId>
          <version>${slf4j.version}</version>
        </dependency>
      </dependencies>
    </profile>

    <!-- Adds the WebSocket transport to the profile `activemq`, and selects the version for it. -->
    <profile>
      <id>activemq-websocket</id>
      <properties>
        <activemq.version>${activemq-websocket.version}</activemq.version>
      </properties>
      <dependencies>
        <dependency>
          <groupId>org.apache.activemq</groupId>
          <artifactId>activemq-http</artifactId>
          <version>${activemq.version}</version>
          <!-- Only a broker that is configured in XML needs these. -->
          <exclusions>
            <exclusion>
              <groupId>org.apache.activemq</groupId>
              <artifactId>activemq-spring</artifactId>
            </exclusion>
            <exclusion>
              <groupId>org.springframework</groupId>
              <artifactId>*</artifactId>
            </exclusion>
          </exclusions>
        </dependency>
        <dependency>
          <groupId>org.eclipse.jetty.websocket</groupId>
          <artifactId>websocket-jetty-server</artifactId>
          <version>${jetty.version}</version>
        </dependency>
      </dependencies>
    </profile>

    <profile>
      <id>artemis</id>
      <dependencies>
        <dependency>
          <groupId>org.apache.artemis</groupId>
          <artifactId>artemis-server</artifactId>
          <version>${artemis.version}</version>
        </dependency>
        <dependency>
          <groupId>org.apache.artemis</groupId>
          <artifactId>artemis-stomp-protocol</artifactId>
          <version>${artemis.version}</version>
        </dependency>
        <dependency>
          <groupId>org.slf4j</groupId>
          <artifactId>slf4j-simple</artifactId>
          <version>${slf4j.version}</version>
        </dependency>
      </dependencies>
    </profile>

    <profile>
      <id>kotlin</id>
      <dependencies>
        <dependency>
          <groupId>org.jetbrains.kotlin</groupId>
          <artifactId>kotlin-compiler-embeddable</artifactId>
          <version>${kotlin.version}</version>
        </dependency>
      </dependencies>
    </profile>

    <!-- Krossbow needs krossbow-io only to convert a body by its charset, which the story does not do. -->
    <profile>
      <id>krossbow</id>
      <dependencies>
        <dependency>
          <groupId>org.hildan.krossbow</groupId>
          <artifactId>krossbow-stomp-core-jvm</artifactId>
          <version>${krossbow.version}</version>
          <exclusions>
            <exclusion>
              <groupId>org.hildan.krossbow</groupId>
              <artifactId>krossbow-io-jvm</artifactId>
            </exclusion>
          </exclusions>
        </dependency>
        <dependency>
          <groupId>org.hildan.krossbow</groupId>
          <artifactId>krossbow-websocket-builtin-jvm</artifactId>
          <version>${krossbow.version}</version>
          <exclusions>
            <exclusion>
              <groupId>org.hildan.krossbow</groupId>
              <artifactId>krossbow-io-jvm</artifactId>
            </exclusion>
          </exclusions>
        </dependency>
      </dependencies>
    </profile>

    <profile>
      <id>spring</id>
      <dependencyManagement>
        <dependencies>
          <dependency>
            <groupId>org.springframework.boot</groupId>
            <artifactId>spring-boot-dependencies</artifactId>
            <version>${spring-boot.version}</version>
            <type>pom</type>
            <scope>import</scope>
          </dependency>
        </dependencies>
      </dependencyManagement>
      <dependencies>
        <dependency>
          <groupId>org.springframework.boot</groupId>
          <artifactId>spring-boot-starter-websocket</artifactId>
        </dependency>
        <!-- The relay's TCP client is in reactor-netty-core, but Boot 3.5 looks for a class of this module. -->
        <dependency>
          <groupId>io.projectreactor.netty</groupId>
          <artifactId>reactor-netty-http</artifactId>
        </dependency>
      </dependencies>
    </profile>
  </profiles>
</project>
