<checkstyle version="10.0"/>
